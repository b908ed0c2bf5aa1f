//! Passwords: argon2id in bounded numbers, the same work whether or not a user exists, and a
//! memory of recent successes so that basic authentication does not hash on every request.

use crate::access::throttle::{Begin, InFlight, Source, Throttle, network};
use crate::blocking;
use crate::error::{AppError, seconds};
use crate::identity::Identity;
use crate::limits::{
    DIRECTORY_LOGIN_REMEMBERED, LOGIN_REMEMBERED, LOGINS_FOLLOWING_MAX, LOGINS_REMEMBERED_MAX,
    PASSWORD_BYTES_MAX, PASSWORD_CHARS_MAX, PASSWORD_CHARS_MIN, PASSWORD_WAIT,
    PASSWORDS_WAITING_MAX,
};
use argon2::Argon2;
use argon2::password_hash::phc::PasswordHash;
use argon2::password_hash::{PasswordHasher, PasswordVerifier};
use kedge_model::account::NO_PASSWORD;
use kedge_sha256::Sha256;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};

/// What stands in place of a hash for a password that is checked elsewhere.
const ELSEWHERE: &str = "elsewhere";

/// Bytes of a salt: what the PHC string format recommends.
const SALT_BYTES: usize = 16;

/// Verified when there is no such user or no password, with the parameters of [`hash_password`].
/// The hash is random bytes, so nothing has it.
const NOBODY: &str = "$argon2id$v=19$m=19456,t=2,p=1$\
    Zt1S0mQk2m3c5m0mJv0b5w$Yb8m2k5Qx0h1nXcJ8r6wq3pT9uVzAeLfGsDiKoRtNcM";

/// Hashes a password for storing: argon2id with 19 MiB, two passes, one lane (OWASP's second
/// profile), as a PHC string. Takes tens of milliseconds: not for a runtime thread.
///
/// # Errors
/// When the system gives no random salt.
pub fn hash_password(password: &str) -> Result<String, AppError> {
    let mut salt = [0; SALT_BYTES];
    getrandom::fill(&mut salt)
        .map_err(|error| AppError::internal(format!("failed to generate random bytes: {error}")))?;
    Argon2::default()
        .hash_password_with_salt(password.as_bytes(), &salt)
        .map(|hash: PasswordHash| hash.to_string())
        .map_err(|error| AppError::internal(format!("password hash: {error}")))
}

/// Refuses what may not become a password.
///
/// # Errors
/// When it is shorter or longer than the contract allows.
pub fn check_password(password: &str) -> Result<(), AppError> {
    let count = password.chars().take(PASSWORD_CHARS_MAX + 1).count();
    if (PASSWORD_CHARS_MIN..=PASSWORD_CHARS_MAX).contains(&count) {
        return Ok(());
    }
    Err(AppError::invalid(format!(
        "password must have {PASSWORD_CHARS_MIN} to {PASSWORD_CHARS_MAX} characters"
    )))
}

fn verify(password: &[u8], stored: &str) -> bool {
    match PasswordHash::new(stored) {
        Ok(hash) => Argon2::default().verify_password(password, &hash).is_ok(),
        Err(_) => false,
    }
}

/// Stands for a user, a password, the stored hash and where the login comes from: were a login
/// remembered for everybody, a stranger could guess without being slowed down. Keyed, so nobody can
/// learn one by the time that it takes to look it up.
type Tag = [u8; 32];

/// Held by who checks a login; all who bring the same one wait for it.
type Turn = tokio::sync::Mutex<()>;

/// Checks passwords for one node.
pub(crate) struct Passwords {
    permits: Arc<Semaphore>,
    waiting: AtomicUsize,
    /// Keys the memory of successes, so that what is in it is of no use elsewhere.
    key: [u8; 32],
    /// Logins that were right, and until when they are not checked again.
    remembered: Mutex<HashMap<Tag, Instant>>,
    /// Logins that are being checked.
    turns: Mutex<HashMap<Tag, Weak<Turn>>>,
    /// Requests that wait for one of those.
    following: AtomicUsize,
    throttle: Arc<Throttle>,
}

impl Passwords {
    pub(crate) fn new() -> Result<Self, AppError> {
        let mut key = [0; 32];
        getrandom::fill(&mut key).map_err(|error| {
            AppError::internal(format!("failed to generate random bytes: {error}"))
        })?;
        // Half of the processors: logins must not starve everything else.
        let count = std::thread::available_parallelism().map_or(1, |count| count.get() / 2).max(1);
        Ok(Self {
            permits: Arc::new(Semaphore::new(count)),
            waiting: AtomicUsize::new(0),
            key,
            remembered: Mutex::default(),
            turns: Mutex::default(),
            following: AtomicUsize::new(0),
            throttle: Arc::default(),
        })
    }

    /// Whether `password` is the one whose hash is `stored` (`None`: no such user).
    ///
    /// # Errors
    /// [`AppError::Unauthenticated`] when it is not, [`AppError::Throttled`] after too many
    /// failures, [`AppError::Busy`] when too many checks wait.
    pub(crate) async fn check(
        &self,
        user: &str,
        password: &str,
        stored: Option<&str>,
        source: Source,
    ) -> Result<(), AppError> {
        // Made for unknown users, too, so that they wait as long as others.
        let tag = self.tag(user, password, stored.unwrap_or(NOBODY), source);
        if self.is_remembered(&tag, Instant::now()) {
            return Ok(());
        }
        // In a place of its own: nearly all requests are done here, and would carry the room for it.
        Box::pin(self.check_hash(user, password, stored, tag, source)).await
    }

    async fn check_hash(
        &self,
        user: &str,
        password: &str,
        stored: Option<&str>,
        tag: Tag,
        source: Source,
    ) -> Result<(), AppError> {
        let deadline = Instant::now() + PASSWORD_WAIT;
        // A program that starts hundreds of requests at once logs in once.
        let turn = self.turn(tag);
        let _turn = if let Ok(held) = turn.try_lock() {
            held
        } else {
            let _queued =
                QueuePermit::acquire(&self.following, LOGINS_FOLLOWING_MAX).ok_or_else(busy)?;
            timeout_at(deadline, turn.lock()).await.map_err(|_| busy())?
        };
        if self.is_remembered(&tag, Instant::now()) {
            return Ok(());
        }
        let flight = self.begin(user, source, deadline).await?;
        let now = Instant::now();
        let right = if password.len() <= PASSWORD_BYTES_MAX {
            self.hash_matches(password, stored, flight).await?
        } else {
            flight.ended(false, now);
            false
        };
        if !right {
            return Err(AppError::Unauthenticated);
        }
        self.remember(tag, now + LOGIN_REMEMBERED);
        Ok(())
    }

    /// The same for a password that somebody else checks with `ask`, who answers nothing for a wrong one.
    /// Answers nothing itself when that was asked a moment ago.
    pub(crate) async fn check_elsewhere(
        &self,
        user: &str,
        password: &str,
        source: Source,
        ask: impl Future<Output = Result<Option<Identity>, AppError>>,
    ) -> Result<Option<Identity>, AppError> {
        let tag = self.tag(user, password, ELSEWHERE, source);
        // Not renewed by its use: a password that was changed there ends here soon.
        if self.remembered.lock().get(&tag).is_some_and(|until| Instant::now() < *until) {
            return Ok(None);
        }
        let deadline = Instant::now() + PASSWORD_WAIT;
        if password.len() > PASSWORD_BYTES_MAX {
            return Err(AppError::Unauthenticated);
        }
        let flight = self.begin(user, source, deadline).await?;
        let answer = ask.await?;
        flight.ended(answer.is_some(), Instant::now());
        let identity = answer.ok_or(AppError::Unauthenticated)?;
        // Some take a name in another spelling; it is looked up by the right one only.
        if identity.user == user {
            self.remember(tag, Instant::now() + DIRECTORY_LOGIN_REMEMBERED);
        }
        Ok(Some(identity))
    }

    fn turn(&self, tag: Tag) -> Arc<Turn> {
        let mut turns = self.turns.lock();
        if let Some(turn) = turns.get(&tag).and_then(Weak::upgrade) {
            return turn;
        }
        // As many are left as requests wait here, which are few beside the work of a check.
        turns.retain(|_, turn| turn.strong_count() > 0);
        let turn = Arc::default();
        turns.insert(tag, Arc::downgrade(&turn));
        turn
    }

    /// Waits until a password may be checked.
    async fn begin(
        &self,
        user: &str,
        source: Source,
        deadline: Instant,
    ) -> Result<InFlight, AppError> {
        let mut waiting = None;
        loop {
            let freed = self.throttle.freed();
            match self.throttle.begin(user, source, Instant::now()) {
                Begin::Go(flight) => return Ok(flight),
                Begin::Pause(pause) => {
                    return Err(AppError::Throttled { retry_after_s: seconds(pause) });
                }
                Begin::Full => {}
            }
            if waiting.is_none() {
                waiting = Some(self.throttle.wait(source).ok_or_else(busy)?);
            }
            timeout_at(deadline, freed).await.map_err(|_| busy())?;
        }
    }

    /// Hashes a new password off the runtime's threads, in its turn.
    pub(crate) async fn hash(&self, password: String) -> Result<String, AppError> {
        check_password(&password)?;
        self.in_turn(move || hash_password(&password)).await?
    }

    async fn hash_matches(
        &self,
        password: &str,
        stored: Option<&str>,
        flight: InFlight,
    ) -> Result<bool, AppError> {
        let usable = stored.filter(|stored| *stored != NO_PASSWORD);
        let (password, exists) = (password.as_bytes().to_vec(), usable.is_some());
        let stored = usable.unwrap_or(NOBODY).to_owned();
        // Counted where it is checked: who hangs up before the answer has guessed all the same.
        let check = move || {
            let right = verify(&password, &stored) && exists;
            flight.ended(right, Instant::now());
            right
        };
        self.in_turn(check).await
    }

    async fn in_turn<R: Send + 'static>(
        &self,
        work: impl FnOnce() -> R + Send + 'static,
    ) -> Result<R, AppError> {
        let queued = QueuePermit::acquire(&self.waiting, PASSWORDS_WAITING_MAX).ok_or_else(busy)?;
        let permit = Arc::clone(&self.permits).acquire_owned();
        let permit = match tokio::time::timeout(PASSWORD_WAIT, permit).await {
            Ok(permit) => permit.expect("the semaphore is never closed"),
            Err(_) => return Err(busy()),
        };
        drop(queued);
        // The permit goes with the work: a caller that goes away must not let another one in.
        blocking(move || {
            let _permit = permit;
            work()
        })
        .await
    }

    fn tag(&self, user: &str, password: &str, stored: &str, source: Source) -> Tag {
        let mut hash = Sha256::new();
        hash.update(self.key);
        hash.update(match source.map(network) {
            None => [0; 16],
            Some(IpAddr::V4(address)) => address.to_ipv6_mapped().octets(),
            Some(IpAddr::V6(address)) => address.octets(),
        });
        for part in [user, stored, password] {
            hash.update((part.len() as u64).to_be_bytes());
            hash.update(part.as_bytes());
        }
        hash.finalize()
    }

    /// Whether this login is remembered, which is then renewed: a program that asks all the time would
    /// otherwise have all that it asks at once checked anew, and most of it refused.
    fn is_remembered(&self, tag: &Tag, now: Instant) -> bool {
        let mut remembered = self.remembered.lock();
        let Some(until) = remembered.get_mut(tag).filter(|until| now < **until) else {
            return false;
        };
        *until = now + LOGIN_REMEMBERED;
        true
    }

    /// In place of the one that was not used for the longest time, when there are too many.
    fn remember(&self, tag: Tag, until: Instant) {
        let mut remembered = self.remembered.lock();
        if remembered.len() >= LOGINS_REMEMBERED_MAX && !remembered.contains_key(&tag) {
            let oldest = remembered.iter().min_by_key(|(_, until)| **until);
            if let Some(oldest) = oldest.map(|(tag, _)| *tag) {
                remembered.remove(&oldest);
            }
        }
        remembered.insert(tag, until);
    }
}

fn busy() -> AppError {
    AppError::Busy { retry_after_s: seconds(PASSWORD_WAIT) }
}

/// A place in a queue.
struct QueuePermit<'a>(&'a AtomicUsize);

impl<'a> QueuePermit<'a> {
    fn acquire(waiting: &'a AtomicUsize, waiting_max: usize) -> Option<Self> {
        let permit = Self(waiting);
        let before = waiting.fetch_add(1, Ordering::Relaxed);
        // Dropping the permit gives it back in either case.
        (before < waiting_max).then_some(permit)
    }
}

impl Drop for QueuePermit<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::{Future as _, poll_fn};
    use std::task::Poll;
    use std::time::Duration;

    #[test]
    fn lengths_are_counted_in_characters() {
        assert!(check_password("12345").is_err());
        assert!(check_password("123456").is_ok());
        assert!(check_password(&"ä".repeat(128)).is_ok());
        assert!(check_password(&"ä".repeat(129)).is_err());
    }

    #[test]
    fn nobody_has_the_parameters_of_everybody() {
        let real = hash_password("secret").unwrap();
        let parameters = |text: &str| text.split('$').take(4).collect::<Vec<_>>().join("$");
        assert_eq!(parameters(&real), parameters(NOBODY));
        assert!(PasswordHash::new(NOBODY).is_ok(), "the same work is done for it");
        assert!(!verify(b"", NOBODY));
    }

    #[tokio::test]
    async fn right_wrong_unknown_and_absent_passwords() {
        let passwords = Passwords::new().unwrap();
        let stored = hash_password("secret").unwrap();
        let check = |user, password, stored| passwords.check(user, password, stored, None);
        assert!(check("bob", "secret", Some(stored.as_str())).await.is_ok());
        assert!(check("bob", "secreT", Some(stored.as_str())).await.is_err());
        assert!(check("eve", "secret", None).await.is_err());
        assert!(check("amy", NO_PASSWORD, Some(NO_PASSWORD)).await.is_err());
        let long = "x".repeat(PASSWORD_BYTES_MAX + 1);
        assert!(check("bob", &long, Some(stored.as_str())).await.is_err());
    }

    #[tokio::test]
    async fn a_remembered_login_ends_with_its_password() {
        let passwords = Passwords::new().unwrap();
        let (old, new) = (hash_password("secret").unwrap(), hash_password("other1").unwrap());
        passwords.check("bob", "secret", Some(&old), None).await.unwrap();
        let tag = passwords.tag("bob", "secret", &old, None);
        assert!(passwords.is_remembered(&tag, Instant::now()));
        assert!(passwords.check("bob", "secret", Some(&new), None).await.is_err());
    }

    #[tokio::test]
    async fn a_login_is_remembered_as_long_as_it_is_used() {
        let passwords = Passwords::new().unwrap();
        let stored = hash_password("secret").unwrap();
        passwords.check("bob", "secret", Some(&stored), None).await.unwrap();
        let tag = passwords.tag("bob", "secret", &stored, None);
        let mut now = Instant::now();
        for _ in 0..3 {
            now += LOGIN_REMEMBERED * 2 / 3;
            assert!(passwords.is_remembered(&tag, now));
        }
        now += LOGIN_REMEMBERED;
        assert!(!passwords.is_remembered(&tag, now));
    }

    #[tokio::test]
    async fn a_new_login_takes_the_place_of_the_least_used() {
        let passwords = Passwords::new().unwrap();
        let begin = Instant::now();
        let until = |step: usize| begin + LOGIN_REMEMBERED + Duration::from_secs(step as u64);
        let tags: Vec<Tag> = (0..=LOGINS_REMEMBERED_MAX)
            .map(|user| passwords.tag(&user.to_string(), "secret", "", None))
            .collect();
        let (new, old) = tags.split_last().unwrap();
        for (step, tag) in old.iter().enumerate() {
            passwords.remember(*tag, until(step));
        }
        assert!(passwords.is_remembered(&old[0], begin + Duration::from_secs(9)));
        passwords.remember(*new, until(0));
        let known = [&old[0], &old[1], &old[2], new].map(|tag| passwords.is_remembered(tag, begin));
        assert_eq!(known, [true, false, true, true]);
    }

    // Time stands still, so that no pause ends while the hashes are made.
    #[tokio::test(start_paused = true)]
    async fn a_burst_of_guesses_is_slowed_and_a_burst_of_right_logins_is_not() {
        let passwords = Arc::new(Passwords::new().unwrap());
        let stored = hash_password("secret").unwrap();
        let burst = async |user: &'static str, password: &'static str, count: usize| {
            let one = || {
                let (passwords, stored) = (Arc::clone(&passwords), stored.clone());
                tokio::spawn(
                    async move { passwords.check(user, password, Some(&stored), None).await },
                )
            };
            let tasks: Vec<_> = (0..count).map(|_| one()).collect();
            let mut answers = Vec::new();
            for task in tasks {
                answers.push(task.await.unwrap());
            }
            answers
        };
        let guesses = burst("bob", "guess", 40).await;
        let wrong = |answer: &&_| matches!(answer, Err(AppError::Unauthenticated));
        let free = crate::limits::FAILURES_FREE_PAIR + crate::limits::PASSWORDS_IN_FLIGHT_PAIR;
        let wrong_count = guesses.iter().filter(wrong).count();
        assert!((1..=free as usize).contains(&wrong_count), "{guesses:?}");
        let logins = burst("amy", "secret", 400).await;
        assert!(logins.iter().all(Result::is_ok), "{logins:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn who_hangs_up_has_guessed_all_the_same() {
        let passwords = Passwords::new().unwrap();
        let stored = hash_password("secret").unwrap();
        let permits_count = u32::try_from(passwords.permits.available_permits()).unwrap();
        for _ in 0..=crate::limits::FAILURES_FREE_PAIR {
            let mut check = Box::pin(passwords.check("bob", "guess", Some(&stored), None));
            // Once: the hash is being made when it is dropped.
            let _ = poll_fn(|context| Poll::Ready(check.as_mut().poll(context))).await;
            drop(check);
            // The permits come back when the hash is made.
            let _ = passwords.permits.acquire_many(permits_count).await.unwrap();
        }
        let answer = passwords.check("bob", "guess", Some(&stored), None).await;
        assert!(matches!(answer, Err(AppError::Throttled { .. })), "{answer:?}");
    }

    #[tokio::test]
    async fn guessing_is_slowed_but_a_remembered_login_is_not() {
        let passwords = Passwords::new().unwrap();
        let stored = hash_password("secret").unwrap();
        passwords.check("bob", "secret", Some(&stored), None).await.unwrap();
        let mut throttled = false;
        for _ in 0..=crate::limits::FAILURES_FREE_PAIR + 1 {
            let answer = passwords.check("bob", "guess", Some(&stored), None).await;
            throttled |= matches!(answer, Err(AppError::Throttled { .. }));
        }
        assert!(throttled);
        assert!(passwords.check("bob", "secret", Some(&stored), None).await.is_ok());
    }

    // Time stands still, so that no pause ends while the hashes are made.
    #[tokio::test(start_paused = true)]
    async fn a_login_is_not_remembered_for_a_stranger() {
        let passwords = Passwords::new().unwrap();
        let stored = hash_password("secret").unwrap();
        let home = Some("192.0.2.1".parse().unwrap());
        let stranger = Some("198.51.100.1".parse().unwrap());
        let check = |password, source| passwords.check("bob", password, Some(&stored), source);
        check("secret", home).await.unwrap();
        for _ in 0..=crate::limits::FAILURES_FREE_PAIR {
            check("guess", stranger).await.unwrap_err();
        }
        let answer = check("secret", stranger).await;
        assert!(matches!(answer, Err(AppError::Throttled { .. })), "{answer:?}");
        assert!(check("secret", home).await.is_ok());
    }
}
