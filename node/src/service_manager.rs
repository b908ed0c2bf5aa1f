//! Integration with the service manager: reads its credentials and sends readiness, watchdog and
//! shutdown notifications (systemd.exec(5), sd_notify(3)).

use crate::environment::{self, Environment};
use std::io;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::path::Path;
use std::time::Duration;

/// Credential files and the variables that they stand in for.
const CREDENTIALS: [(&str, &str); 2] =
    [("admin-password", environment::ADMIN_PASSWORD), ("join-token", environment::JOIN_TOKEN)];

/// Sent when the node starts serving.
pub const READY: &str = "READY=1";
/// Sent when shutdown begins.
pub const STOPPING: &str = "STOPPING=1";
const ALIVE: &str = "WATCHDOG=1";

/// The service manager that started this process. Does nothing if the process was started manually.
pub struct ServiceManager {
    socket: Option<UnixDatagram>,
    /// The service manager kills the process if it sends no notification for this long.
    watchdog_timeout: Option<Duration>,
}

impl ServiceManager {
    /// Connects to the service manager specified in the environment.
    #[must_use]
    pub fn of(environment: &Environment) -> Self {
        let get = |name: &str| environment.get(name).map(String::as_str);
        let socket = get(environment::NOTIFY_SOCKET).and_then(|name| match connect(name) {
            Ok(socket) => Some(socket),
            Err(error) => {
                tracing::warn!(%error, socket = name, "failed to connect to the service manager");
                None
            }
        });
        // The watchdog does not apply if it specifies another process.
        let own = std::process::id().to_string();
        let is_ours = get(environment::WATCHDOG_PID).is_none_or(|process| process == own);
        let patience = get(environment::WATCHDOG_USEC).and_then(|text| text.parse().ok());
        let patience = patience.filter(|us| is_ours && *us > 0).map(Duration::from_micros);
        Self { socket, watchdog_timeout: patience }
    }

    /// Sends a notification. Failures do not affect the node.
    pub fn notify(&self, state: &str) {
        if let Some(socket) = &self.socket
            && let Err(error) = socket.send(state.as_bytes())
        {
            tracing::debug!(%error, state, "failed to notify the service manager");
        }
    }

    /// Sends watchdog notifications for as long as the runtime is running tasks.
    pub async fn keep_alive(&self) -> ! {
        let Some(patience) = self.watchdog_timeout else { std::future::pending::<!>().await };
        let mut beats = tokio::time::interval(patience / 2);
        loop {
            beats.tick().await;
            // This future runs on its own thread, so spawn a task to check the worker threads.
            if kedge_task::spawn(std::future::ready(())).await.is_ok() {
                self.notify(ALIVE);
            }
        }
    }
}

/// Adds the service manager's credential files to `environment`, unless the variable is already
/// set. Empty files are ignored. The error includes the path of the unreadable file.
pub fn add_credentials(environment: &mut Environment) -> Result<(), String> {
    let Some(folder) = environment.get(environment::CREDENTIALS_DIRECTORY) else { return Ok(()) };
    let folder = Path::new(folder).to_owned();
    for (name, variable) in CREDENTIALS {
        let path = folder.join(name);
        let text = match std::fs::read_to_string(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            Err(error) => return Err(format!("{}: {error}", path.display())),
        };
        let text = text.trim_end_matches(['\r', '\n']);
        if !text.is_empty() {
            environment.entry(variable.to_owned()).or_insert_with(|| text.to_owned());
        }
    }
    Ok(())
}

/// Connects to a socket path, or to an abstract socket name that starts with `@`.
fn connect(name: &str) -> io::Result<UnixDatagram> {
    let socket = UnixDatagram::unbound()?;
    match name.strip_prefix('@') {
        Some(name) => socket.connect_addr(&SocketAddr::from_abstract_name(name)?)?,
        None => socket.connect(name)?,
    }
    // A full queue must not block the node.
    socket.set_nonblocking(true)?;
    Ok(socket)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn environment(rows: &[(&str, &str)]) -> Environment {
        rows.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    fn received(socket: &UnixDatagram) -> String {
        let mut buffer = [0; 64];
        let count = socket.recv(&mut buffer).unwrap();
        String::from_utf8(buffer[..count].to_vec()).unwrap()
    }

    #[tokio::test]
    async fn readiness_and_watchdog_notifications_are_sent() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("notify");
        let listener = UnixDatagram::bind(&path).unwrap();
        let socket = path.display().to_string();
        let rows =
            [(environment::NOTIFY_SOCKET, socket.as_str()), (environment::WATCHDOG_USEC, "2000")];
        let manager = ServiceManager::of(&environment(&rows));
        manager.notify(READY);
        assert_eq!(received(&listener), READY);
        let heard = tokio::task::spawn_blocking(move || received(&listener));
        tokio::select! {
            heard = heard => assert_eq!(heard.unwrap(), ALIVE),
            never = manager.keep_alive() => match never {},
        }
    }

    #[test]
    fn credentials_take_the_place_of_variables_that_are_not_set() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("admin-password"), "from a file\n").unwrap();
        std::fs::write(dir.path().join("join-token"), "").unwrap();
        let folder = dir.path().display().to_string();
        let rows = [(environment::CREDENTIALS_DIRECTORY, folder.as_str())];
        let mut found = environment(&rows);
        add_credentials(&mut found).unwrap();
        assert_eq!(found[environment::ADMIN_PASSWORD], "from a file");
        assert!(!found.contains_key(environment::JOIN_TOKEN));
        let set = (environment::ADMIN_PASSWORD, "from a variable");
        let mut found = environment(&[rows[0], set]);
        add_credentials(&mut found).unwrap();
        assert_eq!(found[environment::ADMIN_PASSWORD], "from a variable");
        std::fs::write(dir.path().join("join-token"), [0xff]).unwrap();
        let fault = add_credentials(&mut environment(&rows)).unwrap_err();
        assert!(fault.contains("join-token"), "{fault}");
    }

    #[test]
    fn abstract_socket_names_are_supported() {
        let name = format!("kedge-test-{}", std::process::id());
        let address = SocketAddr::from_abstract_name(&name).unwrap();
        let listener = UnixDatagram::bind_addr(&address).unwrap();
        let socket = format!("@{name}");
        let rows = [(environment::NOTIFY_SOCKET, socket.as_str())];
        ServiceManager::of(&environment(&rows)).notify(STOPPING);
        assert_eq!(received(&listener), STOPPING);
    }

    #[test]
    fn nothing_is_sent_without_a_manager_or_for_another_process() {
        let absent = [(environment::NOTIFY_SOCKET, "/absent/notify")];
        ServiceManager::of(&environment(&absent)).notify(READY);
        let other = [(environment::WATCHDOG_USEC, "1000000"), (environment::WATCHDOG_PID, "1")];
        assert_eq!(ServiceManager::of(&environment(&other)).watchdog_timeout, None);
        assert!(ServiceManager::of(&environment(&other[..1])).watchdog_timeout.is_some());
    }
}
