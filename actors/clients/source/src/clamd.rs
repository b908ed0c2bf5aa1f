//! A client for the `clamd` malware scanner, which streams file bodies over a socket.
//!
//! Protocol: clamd(8), "COMMANDS". Uses `zVERSION`, and `zINSTREAM` with chunks prefixed by a
//! 32-bit length and terminated by an empty chunk. Each file uses its own connection, because the
//! daemon closes idle ones. Calls block, like all layer reading.

use crate::limits::{CLAMD_CONNECT_TIMEOUT, CLAMD_REPLY_BYTES_MAX, CLAMD_REPLY_TIMEOUT};
use kedge_layers::extras::{BodyScan, MalwareScanner, Verdict};
use std::io::{self, BufWriter, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::str::FromStr;

/// The address of a clamd daemon.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Clamd {
    Unix(PathBuf),
    /// Unencrypted, because clamd does not support TLS.
    Tcp(SocketAddr),
}

/// An invalid clamd address.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid clamd address '{0}': expected unix:/PATH or tcp:ADDR:PORT")]
pub struct ClamdError(String);

impl FromStr for Clamd {
    type Err = ClamdError;

    fn from_str(text: &str) -> Result<Self, ClamdError> {
        let refused = || ClamdError(text.chars().take(200).collect());
        if let Some(path) = text.strip_prefix("unix:").filter(|path| path.starts_with('/')) {
            return Ok(Self::Unix(path.into()));
        }
        let address = text.strip_prefix("tcp:").and_then(|address| address.parse().ok());
        address.map(Self::Tcp).ok_or_else(refused)
    }
}

impl std::fmt::Display for Clamd {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Unix(path) => write!(f, "unix:{}", path.display()),
            Self::Tcp(address) => write!(f, "tcp:{address}"),
        }
    }
}

trait Stream: Read + Write + Send {}
impl<T: Read + Write + Send> Stream for T {}

impl Clamd {
    /// Returns a scanner for files up to `bytes_max`. Queries the daemon's version, so that results
    /// cached with other signatures are not reused. If the daemon is unreachable, the scanner's
    /// sessions fail with that error.
    #[must_use]
    pub fn scanner(&self, bytes_max: u64) -> MalwareScanner {
        let version = self.version();
        let place = self.clone();
        let (version, lost) = match version {
            Ok(version) => (version, None),
            Err(error) => (String::new(), Some(self.unreachable(&error))),
        };
        MalwareScanner::new("clamav", version, bytes_max, move || match &lost {
            Some(what) => Err(what.clone()),
            None => Ok(Box::new(Session { place: place.clone(), state: State::Idle })),
        })
    }

    fn unreachable(&self, error: &io::Error) -> String {
        format!("clamd at {self}: {error}")
    }

    fn connect(&self) -> io::Result<Box<dyn Stream>> {
        match self {
            Self::Unix(path) => Ok(Box::new(crate::os::connect(path, CLAMD_REPLY_TIMEOUT)?)),
            Self::Tcp(address) => {
                let stream = TcpStream::connect_timeout(address, CLAMD_CONNECT_TIMEOUT)?;
                stream.set_read_timeout(Some(CLAMD_REPLY_TIMEOUT))?;
                stream.set_write_timeout(Some(CLAMD_REPLY_TIMEOUT))?;
                stream.set_nodelay(true)?;
                Ok(Box::new(stream))
            }
        }
    }

    fn version(&self) -> io::Result<String> {
        let mut stream = self.connect()?;
        stream.write_all(b"zVERSION\0")?;
        reply(&mut stream)
    }
}

/// Reads a response up to its NUL byte or the end of the stream.
fn reply(stream: &mut dyn Stream) -> io::Result<String> {
    let mut bytes = Vec::new();
    stream.take(CLAMD_REPLY_BYTES_MAX).read_to_end(&mut bytes).or_else(|error| {
        // The daemon may reset the connection after responding.
        if bytes_end(&error) { Ok(0) } else { Err(error) }
    })?;
    let text = bytes.split(|byte| *byte == 0).next().unwrap_or_default();
    match String::from_utf8_lossy(text).trim() {
        "" => Err(io::Error::new(io::ErrorKind::UnexpectedEof, "no response")),
        text => Ok(text.to_owned()),
    }
}

fn bytes_end(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe)
}

enum State {
    Idle,
    Sending(BufWriter<Box<dyn Stream>>),
    /// The daemon stopped accepting this file. Its response has the reason.
    Refused(Box<dyn Stream>),
}

struct Session {
    place: Clamd,
    state: State,
}

impl Session {
    fn fail(&self, error: &io::Error) -> String {
        self.place.unreachable(error)
    }
}

fn send(writer: &mut impl Write, bytes: &[u8]) -> io::Result<()> {
    // Chunks are at most a few hundred kilobytes.
    let length = u32::try_from(bytes.len()).map_err(io::Error::other)?;
    writer.write_all(&length.to_be_bytes())?;
    writer.write_all(bytes)
}

impl BodyScan for Session {
    fn begin(&mut self) -> Result<(), String> {
        let start = || -> io::Result<State> {
            let mut writer = BufWriter::new(self.place.connect()?);
            writer.write_all(b"zINSTREAM\0")?;
            Ok(State::Sending(writer))
        };
        self.state = start().map_err(|error| self.fail(&error))?;
        Ok(())
    }

    fn chunk(&mut self, bytes: &[u8]) -> Result<(), String> {
        // An empty chunk would end the stream.
        if bytes.is_empty() {
            return Ok(());
        }
        let State::Sending(writer) = &mut self.state else { return Ok(()) };
        match send(writer, bytes) {
            Ok(()) => Ok(()),
            Err(error) if bytes_end(&error) => {
                if let State::Sending(writer) = std::mem::replace(&mut self.state, State::Idle) {
                    self.state = State::Refused(writer.into_parts().0);
                }
                Ok(())
            }
            Err(error) => Err(self.fail(&error)),
        }
    }

    fn end(&mut self) -> Result<Verdict, String> {
        let answer = match std::mem::replace(&mut self.state, State::Idle) {
            State::Idle => return Err(format!("clamd at {}: no file was started", self.place)),
            State::Refused(mut stream) => reply(&mut *stream),
            State::Sending(mut writer) => {
                let sent = writer.write_all(&[0; 4]).and_then(|()| writer.flush());
                match sent {
                    Err(error) if !bytes_end(&error) => Err(error),
                    _ => reply(&mut **writer.get_mut()),
                }
            }
        };
        answer.map(|text| verdict(&text)).map_err(|error| self.fail(&error))
    }
}

fn verdict(answer: &str) -> Verdict {
    let text = answer.strip_prefix("stream: ").unwrap_or(answer);
    if text == "OK" {
        return Verdict::Clean;
    }
    match text.strip_suffix(" FOUND") {
        Some(signature) => Verdict::Found(signature.to_owned()),
        None => {
            Verdict::Skipped(format!("not scanned: {}", text.chars().take(100).collect::<String>()))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::net::{UnixListener, UnixStream};
    use std::thread::JoinHandle;

    /// A mock daemon that detects the word `virus` and accepts at most ten bytes.
    fn daemon(listener: UnixListener, connections: usize) -> JoinHandle<()> {
        std::thread::spawn(move || {
            for _ in 0..connections {
                let (mut stream, _) = listener.accept().unwrap();
                let mut command = Vec::new();
                let mut byte = [0];
                while stream.read_exact(&mut byte).is_ok() && byte[0] != 0 {
                    command.push(byte[0]);
                }
                let answer = match command.as_slice() {
                    b"zVERSION" => "ClamAV 1.0/27000/now".to_owned(),
                    b"zINSTREAM" => stream_answer(&mut stream),
                    other => panic!("{other:?}"),
                };
                stream.write_all(format!("{answer}\0").as_bytes()).unwrap();
            }
        })
    }

    fn stream_answer(stream: &mut UnixStream) -> String {
        let mut body = Vec::new();
        loop {
            let mut length = [0; 4];
            stream.read_exact(&mut length).unwrap();
            let length = u32::from_be_bytes(length) as usize;
            if length == 0 {
                break;
            }
            let mut piece = vec![0; length];
            stream.read_exact(&mut piece).unwrap();
            body.extend_from_slice(&piece);
        }
        match body.as_slice() {
            b"virus" => "stream: Test.Virus FOUND".into(),
            long if long.len() > 10 => "INSTREAM size limit exceeded. ERROR".into(),
            _ => "stream: OK".into(),
        }
    }

    fn scan(session: &mut dyn BodyScan, pieces: &[&str]) -> Result<Verdict, String> {
        session.begin()?;
        for piece in pieces {
            session.chunk(piece.as_bytes())?;
        }
        session.end()
    }

    #[test]
    fn files_go_to_the_daemon_in_pieces() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("clamd");
        let running = daemon(UnixListener::bind(&path).unwrap(), 4);
        let scanner = Clamd::Unix(path).scanner(100);
        assert_eq!((scanner.name(), scanner.version()), ("clamav", "ClamAV 1.0/27000/now"));
        let mut session = scanner.open().unwrap();
        let session = session.as_mut();
        assert_eq!(scan(session, &["vi", "", "rus"]), Ok(Verdict::Found("Test.Virus".into())));
        assert_eq!(scan(session, &["fine"]), Ok(Verdict::Clean));
        let long = scan(session, &["0123456789", "0"]).unwrap();
        assert!(matches!(long, Verdict::Skipped(why) if why.contains("size limit")));
        running.join().unwrap();
        // The daemon has exited.
        assert!(scan(session, &["x"]).unwrap_err().starts_with("clamd at unix:/"));
    }

    #[test]
    fn a_daemon_that_is_not_there() {
        let dir = tempfile::tempdir().unwrap();
        let scanner = Clamd::Unix(dir.path().join("none")).scanner(100);
        assert_eq!(scanner.version(), "");
        let error = scanner.open().map(|_| ()).unwrap_err();
        assert!(error.starts_with("clamd at unix:/"), "{error}");
    }

    #[test]
    fn places() {
        assert_eq!("unix:/a".parse(), Ok(Clamd::Unix("/a".into())));
        let tcp: Clamd = "tcp:127.0.0.1:3310".parse().unwrap();
        assert_eq!(tcp.to_string(), "tcp:127.0.0.1:3310");
        for bad in ["", "unix:a", "tcp:host", "http://x", "/run/clamd"] {
            assert!(bad.parse::<Clamd>().is_err(), "{bad}");
        }
    }
}
