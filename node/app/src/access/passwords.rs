//! Password hashing and verification with Argon2id.
//!
//! The number of concurrent hashes is bounded, and a check does the same work whether or not the
//! user exists. Successful logins are cached, so that basic authentication does not hash on every
//! request.

use crate::access::throttle::{Admission, InFlight, Source, Throttle, network};
use crate::blocking;
use crate::error::{AppError, seconds};
use crate::identity::Identity;
use crate::limits::{
    DIRECTORY_LOGIN_CACHE_TTL, DUPLICATE_LOGINS_WAITING_MAX, LOGIN_CACHE_ENTRIES_MAX,
    LOGIN_CACHE_TTL, PASSWORD_BYTES_MAX, PASSWORD_CHARS_MAX, PASSWORD_CHARS_MIN, PASSWORD_WAIT,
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

/// The salt length that the PHC string format recommends.
const SALT_BYTES: usize = 16;

/// Verified if the user does not exist or has no password. It has the parameters of
/// [`hash_password`], and its hash is random bytes, so no password matches.
const DUMMY_HASH: &str = "$argon2id$v=19$m=19456,t=2,p=1$\
    Zt1S0mQk2m3c5m0mJv0b5w$Yb8m2k5Qx0h1nXcJ8r6wq3pT9uVzAeLfGsDiKoRtNcM";

/// Hashes a password into a PHC string: Argon2id with 19 MiB, two passes and one lane (OWASP's
/// second profile). Takes tens of milliseconds, so do not call it on a runtime thread.
///
/// # Errors
/// Fails if the operating system provides no random bytes for the salt.
pub fn hash_password(password: &str) -> Result<String, AppError> {
    let mut salt = [0; SALT_BYTES];
    getrandom::fill(&mut salt)
        .map_err(|error| AppError::internal(format!("failed to generate random bytes: {error}")))?;
    Argon2::default()
        .hash_password_with_salt(password.as_bytes(), &salt)
        .map(|hash: PasswordHash| hash.to_string())
        .map_err(|error| AppError::internal(format!("password hash: {error}")))
}

/// Validates a new password.
///
/// # Errors
/// Fails if the password is shorter or longer than the API contract allows.
pub fn check_password(password: &str) -> Result<(), AppError> {
    let count = password.chars().take(PASSWORD_CHARS_MAX + 1).count();
    if (PASSWORD_CHARS_MIN..=PASSWORD_CHARS_MAX).contains(&count) {
        return Ok(());
    }
    Err(AppError::invalid(format!(
        "password must have {PASSWORD_CHARS_MIN} to {PASSWORD_CHARS_MAX} characters"
    )))
}

/// Removes the final line break that `kubectl create secret --from-file` includes in a Secret.
#[must_use]
pub fn without_line_break(password: &str) -> &str {
    password.strip_suffix('\n').map_or(password, |line| line.strip_suffix('\r').unwrap_or(line))
}

/// Also accepts a final line break, because a client may read the same Secret as the node. Earlier releases
/// stored the hash with it.
fn verify(password: &str, stored: &str) -> bool {
    let Ok(hash) = PasswordHash::new(stored) else { return false };
    let matches = |text: &str| Argon2::default().verify_password(text.as_bytes(), &hash).is_ok();

    let line = without_line_break(password);
    matches(password) || (line != password && matches(line))
}

/// The cache key of a login: a hash of the user, password, stored hash and source network. Without
/// the source, an attacker could test guesses against the cache without being throttled. The hash
/// is keyed, so that lookup times do not reveal a tag.
type Tag = [u8; 32];

/// Held during the check of a login. Concurrent requests with the same tag wait for it.
type CheckLock = tokio::sync::Mutex<()>;

pub(crate) struct Passwords {
    permits: Arc<Semaphore>,
    waiting: AtomicUsize,
    /// A random key for tags, which makes the cache's content useless outside this process.
    key: [u8; 32],
    /// Successful logins and their expiry times.
    cache: Mutex<HashMap<Tag, Instant>>,
    /// The locks of the logins that are being checked.
    check_locks: Mutex<HashMap<Tag, Weak<CheckLock>>>,
    /// The number of requests that wait for those locks.
    lock_waiters: AtomicUsize,
    throttle: Arc<Throttle>,
}

impl Passwords {
    pub(crate) fn new() -> Result<Self, AppError> {
        let mut key = [0; 32];
        getrandom::fill(&mut key).map_err(|error| {
            AppError::internal(format!("failed to generate random bytes: {error}"))
        })?;
        // Hashing gets half of the processors, so that logins cannot starve other work.
        let count = std::thread::available_parallelism().map_or(1, |count| count.get() / 2).max(1);
        Ok(Self {
            permits: Arc::new(Semaphore::new(count)),
            waiting: AtomicUsize::new(0),
            key,
            cache: Mutex::default(),
            check_locks: Mutex::default(),
            lock_waiters: AtomicUsize::new(0),
            throttle: Arc::default(),
        })
    }

    /// Verifies `password` against the hash `stored`, which is `None` for an unknown user.
    ///
    /// # Errors
    /// Returns [`AppError::Unauthenticated`] for a wrong password, [`AppError::Throttled`] after
    /// too many failures, and [`AppError::Busy`] if too many checks are waiting.
    pub(crate) async fn check(
        &self,
        user: &str,
        password: &str,
        stored: Option<&str>,
        source: Source,
    ) -> Result<(), AppError> {
        // Unknown users also get a tag, so that their requests take the same time.
        let tag = self.tag(user, password, stored.unwrap_or(DUMMY_HASH), source);
        if self.renew_cached(&tag, Instant::now()) {
            return Ok(());
        }
        // Boxed, so that a rare cache miss does not enlarge the future of every request.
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
        // Hundreds of concurrent requests with the same valid credentials cost only one hash.
        let lock = self.check_lock(tag);
        let _guard = if let Ok(guard) = lock.try_lock() {
            guard
        } else {
            let _queued = QueuePermit::acquire(&self.lock_waiters, DUPLICATE_LOGINS_WAITING_MAX)
                .ok_or_else(busy)?;
            timeout_at(deadline, lock.lock()).await.map_err(|_| busy())?
        };
        if self.renew_cached(&tag, Instant::now()) {
            return Ok(());
        }
        let attempt = self.wait_for_throttle(user, source, deadline).await?;
        let now = Instant::now();
        let is_correct = if password.len() <= PASSWORD_BYTES_MAX {
            self.hash_matches(password, stored, attempt).await?
        } else {
            attempt.finish(false, now);
            false
        };
        if !is_correct {
            return Err(AppError::Unauthenticated);
        }
        self.insert_cached(tag, now + LOGIN_CACHE_TTL);
        Ok(())
    }

    /// Checks a password with `authenticate`, which returns `None` for a wrong password. Returns
    /// `None` without running `authenticate` if a recent success is cached for this `revision` of
    /// the directory settings.
    pub(crate) async fn check_external(
        &self,
        user: &str,
        password: &str,
        revision: &str,
        source: Source,
        authenticate: impl Future<Output = Result<Option<Identity>, AppError>>,
    ) -> Result<Option<Identity>, AppError> {
        let tag = self.tag(user, password, revision, source);
        // A hit does not renew the entry, so a password change in the directory applies soon.
        if self.cache.lock().get(&tag).is_some_and(|until| Instant::now() < *until) {
            return Ok(None);
        }
        let deadline = Instant::now() + PASSWORD_WAIT;
        if password.len() > PASSWORD_BYTES_MAX {
            return Err(AppError::Unauthenticated);
        }
        let attempt = self.wait_for_throttle(user, source, deadline).await?;
        let identity = authenticate.await?;
        attempt.finish(identity.is_some(), Instant::now());
        let identity = identity.ok_or(AppError::Unauthenticated)?;
        // Some directories accept other spellings of a name, but a cache hit needs the exact name.
        if identity.user == user {
            self.insert_cached(tag, Instant::now() + DIRECTORY_LOGIN_CACHE_TTL);
        }
        Ok(Some(identity))
    }

    fn check_lock(&self, tag: Tag) -> Arc<CheckLock> {
        let mut check_locks = self.check_locks.lock();
        if let Some(lock) = check_locks.get(&tag).and_then(Weak::upgrade) {
            return lock;
        }
        // Only the locks of current requests remain, so this scan is cheap compared with a hash.
        check_locks.retain(|_, lock| lock.strong_count() > 0);
        let lock = Arc::default();
        check_locks.insert(tag, Arc::downgrade(&lock));
        lock
    }

    /// Waits until the throttle allows a check.
    async fn wait_for_throttle(
        &self,
        user: &str,
        source: Source,
        deadline: Instant,
    ) -> Result<InFlight, AppError> {
        let mut waiting = None;
        loop {
            let freed = self.throttle.freed();
            match self.throttle.begin(user, source, Instant::now()) {
                Admission::Allowed(attempt) => return Ok(attempt),
                Admission::Backoff(backoff) => {
                    return Err(AppError::Throttled { retry_after_s: seconds(backoff) });
                }
                Admission::Full => {}
            }
            if waiting.is_none() {
                waiting = Some(self.throttle.wait(source).ok_or_else(busy)?);
            }
            timeout_at(deadline, freed).await.map_err(|_| busy())?;
        }
    }

    /// Validates a new password, and hashes it on a blocking thread.
    pub(crate) async fn hash(&self, password: String) -> Result<String, AppError> {
        check_password(&password)?;
        self.run_with_permit(move || hash_password(&password)).await?
    }

    async fn hash_matches(
        &self,
        password: &str,
        stored: Option<&str>,
        attempt: InFlight,
    ) -> Result<bool, AppError> {
        let usable = stored.filter(|stored| *stored != NO_PASSWORD);
        let password = password.to_owned();
        let exists = usable.is_some();
        let stored = usable.unwrap_or(DUMMY_HASH).to_owned();
        // The blocking task counts the result, so a guess counts even if the client disconnects.
        let check = move || {
            let is_correct = verify(&password, &stored) && exists;
            attempt.finish(is_correct, Instant::now());
            is_correct
        };
        self.run_with_permit(check).await
    }

    /// Runs `work` on a blocking thread as soon as a hashing permit is free.
    async fn run_with_permit<R: Send + 'static>(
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
        // The work holds the permit, so that a canceled request does not free it early.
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

    /// Returns true if the login is cached, and renews its entry. Without the renewal, all
    /// concurrent requests of a busy client would be checked again at expiry, and most rejected.
    fn renew_cached(&self, tag: &Tag, now: Instant) -> bool {
        let mut cache = self.cache.lock();
        let Some(until) = cache.get_mut(tag).filter(|until| now < **until) else {
            return false;
        };
        *until = now + LOGIN_CACHE_TTL;
        true
    }

    /// Caches a login. If the cache is full, evicts the entry that expires first.
    fn insert_cached(&self, tag: Tag, until: Instant) {
        let mut cache = self.cache.lock();
        if cache.len() >= LOGIN_CACHE_ENTRIES_MAX && !cache.contains_key(&tag) {
            let oldest = cache.iter().min_by_key(|(_, until)| **until);
            if let Some(oldest) = oldest.map(|(tag, _)| *tag) {
                cache.remove(&oldest);
            }
        }
        cache.insert(tag, until);
    }
}

fn busy() -> AppError {
    AppError::Busy { retry_after_s: seconds(PASSWORD_WAIT) }
}

/// A slot in a bounded queue.
struct QueuePermit<'a>(&'a AtomicUsize);

impl<'a> QueuePermit<'a> {
    fn acquire(waiting: &'a AtomicUsize, waiting_max: usize) -> Option<Self> {
        let permit = Self(waiting);
        let before = waiting.fetch_add(1, Ordering::Relaxed);
        // If the queue is full, dropping the permit undoes the increment.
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
    fn the_dummy_hash_has_the_parameters_of_a_real_hash() {
        let real = hash_password("secret").unwrap();
        let parameters = |text: &str| text.split('$').take(4).collect::<Vec<_>>().join("$");
        assert_eq!(parameters(&real), parameters(DUMMY_HASH));
        assert!(PasswordHash::new(DUMMY_HASH).is_ok(), "the dummy hash costs the same work");
        assert!(!verify("", DUMMY_HASH));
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
    async fn a_password_change_invalidates_a_cached_login() {
        let passwords = Passwords::new().unwrap();
        let (old, new) = (hash_password("secret").unwrap(), hash_password("other1").unwrap());
        passwords.check("bob", "secret", Some(&old), None).await.unwrap();
        let tag = passwords.tag("bob", "secret", &old, None);
        assert!(passwords.renew_cached(&tag, Instant::now()));
        assert!(passwords.check("bob", "secret", Some(&new), None).await.is_err());
    }

    #[tokio::test]
    async fn a_cache_hit_renews_the_entry() {
        let passwords = Passwords::new().unwrap();
        let stored = hash_password("secret").unwrap();
        passwords.check("bob", "secret", Some(&stored), None).await.unwrap();
        let tag = passwords.tag("bob", "secret", &stored, None);
        let mut now = Instant::now();
        for _ in 0..3 {
            now += LOGIN_CACHE_TTL * 2 / 3;
            assert!(passwords.renew_cached(&tag, now));
        }
        now += LOGIN_CACHE_TTL;
        assert!(!passwords.renew_cached(&tag, now));
    }

    #[tokio::test]
    async fn a_full_cache_evicts_the_least_recently_used_login() {
        let passwords = Passwords::new().unwrap();
        let begin = Instant::now();
        let until = |step: usize| begin + LOGIN_CACHE_TTL + Duration::from_secs(step as u64);
        let tags: Vec<Tag> = (0..=LOGIN_CACHE_ENTRIES_MAX)
            .map(|user| passwords.tag(&user.to_string(), "secret", "", None))
            .collect();
        let (new, old) = tags.split_last().unwrap();
        for (step, tag) in old.iter().enumerate() {
            passwords.insert_cached(*tag, until(step));
        }
        assert!(passwords.renew_cached(&old[0], begin + Duration::from_secs(9)));
        passwords.insert_cached(*new, until(0));
        let known = [&old[0], &old[1], &old[2], new].map(|tag| passwords.renew_cached(tag, begin));
        assert_eq!(known, [true, false, true, true]);
    }

    // The clock is paused, so that no backoff expires during hashing.
    #[tokio::test(start_paused = true)]
    async fn a_burst_of_guesses_is_throttled_but_valid_logins_are_not() {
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
            let mut results = Vec::new();
            for task in tasks {
                results.push(task.await.unwrap());
            }
            results
        };
        let guesses = burst("bob", "guess", 40).await;
        let wrong = |result: &&_| matches!(result, Err(AppError::Unauthenticated));
        let free = crate::limits::FAILURES_FREE_PAIR + crate::limits::PASSWORDS_IN_FLIGHT_PAIR;
        let wrong_count = guesses.iter().filter(wrong).count();
        assert!((1..=free as usize).contains(&wrong_count), "{guesses:?}");
        let logins = burst("amy", "secret", 400).await;
        assert!(logins.iter().all(Result::is_ok), "{logins:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn a_canceled_check_counts_as_a_failure() {
        let passwords = Passwords::new().unwrap();
        let stored = hash_password("secret").unwrap();
        let permits_count = u32::try_from(passwords.permits.available_permits()).unwrap();
        for _ in 0..=crate::limits::FAILURES_FREE_PAIR {
            let mut check = Box::pin(passwords.check("bob", "guess", Some(&stored), None));
            // A single poll starts the hash, which is still running when the future is dropped.
            let _ = poll_fn(|context| Poll::Ready(check.as_mut().poll(context))).await;
            drop(check);
            // The permits are released when the hash is complete.
            let _ = passwords.permits.acquire_many(permits_count).await.unwrap();
        }
        let result = passwords.check("bob", "guess", Some(&stored), None).await;
        assert!(matches!(result, Err(AppError::Throttled { .. })), "{result:?}");
    }

    #[tokio::test]
    async fn a_cached_login_is_not_throttled() {
        let passwords = Passwords::new().unwrap();
        let stored = hash_password("secret").unwrap();
        passwords.check("bob", "secret", Some(&stored), None).await.unwrap();
        let mut throttled = false;
        for _ in 0..=crate::limits::FAILURES_FREE_PAIR + 1 {
            let result = passwords.check("bob", "guess", Some(&stored), None).await;
            throttled |= matches!(result, Err(AppError::Throttled { .. }));
        }
        assert!(throttled);
        assert!(passwords.check("bob", "secret", Some(&stored), None).await.is_ok());
    }

    // The clock is paused, so that no backoff expires during hashing.
    #[tokio::test(start_paused = true)]
    async fn a_cached_login_is_valid_only_for_its_source() {
        let passwords = Passwords::new().unwrap();
        let stored = hash_password("secret").unwrap();
        let home = Some("192.0.2.1".parse().unwrap());
        let attacker = Some("198.51.100.1".parse().unwrap());
        let check = |password, source| passwords.check("bob", password, Some(&stored), source);
        check("secret", home).await.unwrap();
        for _ in 0..=crate::limits::FAILURES_FREE_PAIR {
            check("guess", attacker).await.unwrap_err();
        }
        let result = check("secret", attacker).await;
        assert!(matches!(result, Err(AppError::Throttled { .. })), "{result:?}");
        assert!(check("secret", home).await.is_ok());
    }

    #[test]
    fn a_final_line_break_is_optional_unless_it_is_part_of_the_hash() {
        let without = hash_password("password").unwrap();
        assert!(verify("password\r\n", &without));
        assert!(!verify("password\n\n", &without));

        assert!(verify("password\n", &hash_password("password\n").unwrap()));
    }
}
