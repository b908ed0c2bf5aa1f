//! TLS for the REST API. The certificate and key files are reloaded when they change, so renewal
//! needs no restart and breaks no connections.

use anyhow::{Context as _, Result, bail};
use kedge_actors::runtime::fault::Fault;
use kedge_actors::runtime::periodic::{RunsOn, Schedule, Task, Work};
use kedge_app::system::warnings::ServedCertificate;
use parking_lot::{Mutex, RwLock};
use rustls::ServerConfig;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio_rustls::TlsAcceptor;
use x509_parser::certificate::X509Certificate;
use x509_parser::prelude::FromDer as _;

/// Polling interval for the files.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// Maximum file size. A typical chain is about 5 KiB.
const FILE_BYTES_MAX: u64 = 1 << 20;
/// Number of days before a certificate expires at which warnings begin.
const WARN_DAYS: i64 = 30;

/// Source of the certificate and key. The default is plain HTTP.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct TlsConfig {
    /// PEM file with the certificate chain, leaf certificate first.
    pub certificate_file: PathBuf,
    /// PEM file with the private key.
    pub key_file: PathBuf,
    /// Whether to generate a self-signed certificate instead of reading the files.
    pub self_signed: bool,
}

impl TlsConfig {
    /// Returns true if the REST API uses TLS.
    #[must_use]
    pub fn is_on(&self) -> bool {
        self.self_signed || self.has_files()
    }

    fn has_files(&self) -> bool {
        !self.certificate_file.as_os_str().is_empty() || !self.key_file.as_os_str().is_empty()
    }

    /// Checks that both files or neither are set, and that they are not combined with
    /// `self_signed`.
    pub(crate) fn check(&self) -> Result<(), &'static str> {
        if self.certificate_file.as_os_str().is_empty() != self.key_file.as_os_str().is_empty() {
            return Err("certificate_file and key_file must be set together");
        }
        if self.self_signed && self.has_files() {
            return Err("self_signed cannot be combined with certificate_file and key_file");
        }
        Ok(())
    }

    /// Returns the URL scheme of the REST API.
    #[must_use]
    pub fn scheme(&self) -> &'static str {
        if self.is_on() { "https" } else { "http" }
    }
}

/// The contents of the certificate and key files.
#[derive(PartialEq, Eq)]
pub(crate) struct Files {
    pub(crate) certificate: Vec<u8>,
    pub(crate) key: Vec<u8>,
}

fn read(path: &Path, what: &str) -> Result<Vec<u8>> {
    let size = std::fs::metadata(path).map(|file| file.len());
    let read = size.and_then(|size| match size > FILE_BYTES_MAX {
        true => Err(std::io::Error::other("file is too large (limit: 1 MiB)")),
        false => std::fs::read(path),
    });
    read.with_context(|| format!("{what} {} cannot be read", path.display()))
}

impl Files {
    fn read(config: &TlsConfig) -> Result<Self> {
        Ok(Self {
            certificate: read(&config.certificate_file, "tls.certificate_file")?,
            key: read(&config.key_file, "tls.key_file")?,
        })
    }
}

/// A parsed certificate with its key and expiration time.
struct ParsedCertificate {
    key: Arc<CertifiedKey>,
    /// Unix time in seconds.
    not_after: i64,
}

/// Parses the files. Errors identify the file, the problem and the fix.
fn load(config: &TlsConfig, files: &Files) -> Result<ParsedCertificate> {
    let (place, key_place) = (config.certificate_file.display(), config.key_file.display());
    let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&files.certificate).collect();
    let chain = chain.ok().filter(|chain| !chain.is_empty());
    let Some(chain) = chain else {
        bail!(
            "tls.certificate_file {place} contains no certificate in PEM format (BEGIN \
             CERTIFICATE)"
        );
    };
    let Ok(key) = PrivateKeyDer::from_pem_slice(&files.key) else {
        bail!(
            "tls.key_file {key_place} contains no private key in PEM format; an encrypted key \
             must be decrypted first"
        );
    };
    let not_after = {
        let (_, own) = X509Certificate::from_der(&chain[0])
            .map_err(|error| anyhow::anyhow!("tls.certificate_file {place}: {error}"))?;
        own.validity().not_after.timestamp()
    };
    let provider: Arc<CryptoProvider> = Arc::new(kedge_egress::tls_provider());
    match CertifiedKey::from_der(chain, key, &provider) {
        Ok(key) => Ok(ParsedCertificate { key: Arc::new(key), not_after }),
        Err(rustls::Error::InconsistentKeys(_)) => bail!(
            "tls.key_file {key_place} does not belong to tls.certificate_file {place}; the \
             first certificate in that file must be issued for this key"
        ),
        Err(error) => {
            Err(error).with_context(|| format!("tls.key_file {key_place} cannot be used"))
        }
    }
}

/// Logs if a certificate has expired or expires soon.
fn warn_of_expiry(config: &TlsConfig, not_after: i64) {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let days = (not_after - i64::try_from(now.as_secs()).unwrap_or(i64::MAX)).div_euclid(86_400);
    let certificate = config.certificate_file.display();
    if days < 0 {
        tracing::error!(%certificate, "the certificate has expired and clients will reject it; replace the file");
    } else if days < WARN_DAYS {
        tracing::warn!(%certificate, days, "the certificate expires soon; replace the file");
    }
}

/// Provides the current certificate to each new connection.
#[derive(Debug)]
struct CurrentCertificate(RwLock<Arc<CertifiedKey>>, ServedCertificate);

impl CurrentCertificate {
    fn new(loaded: ParsedCertificate, served: &ServedCertificate) -> Self {
        served.set(loaded.not_after.saturating_mul(1_000));
        Self(RwLock::new(loaded.key), served.clone())
    }
}

impl ResolvesServerCert for CurrentCertificate {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(Arc::clone(&self.0.read()))
    }
}

/// Returns an acceptor that uses the configured files, and the task that reloads them.
pub(crate) fn acceptor(
    config: &TlsConfig,
    served: &ServedCertificate,
) -> Result<(TlsAcceptor, Task)> {
    let files = Files::read(config)?;
    let loaded = load(config, &files)?;
    warn_of_expiry(config, loaded.not_after);
    let in_force = Arc::new(CurrentCertificate::new(loaded, served));
    let acceptor = serve_with(&in_force)?;

    let context =
        Arc::new((config.clone(), Mutex::new(KnownFiles { files, error: None }), in_force));
    let task = Task {
        name: "reload_certificate",
        schedule: Schedule::NowAndEvery(POLL_INTERVAL),
        runs_on: RunsOn::AllNodes,
        failure: "failed to reload the certificate",
        work: Work::single(&context, |context| {
            Box::pin(async {
                let (config, known, in_force) = &**context;
                let result = reload_if_changed(config, &mut known.lock(), in_force);
                result.map(|()| 0).map_err(|error| Fault::permanent("invalid_settings", 500, error))
            })
        }),
    };
    Ok((acceptor, task))
}

/// Returns an acceptor with a fixed certificate.
pub(crate) fn acceptor_of(
    config: &TlsConfig,
    files: &Files,
    served: &ServedCertificate,
) -> Result<TlsAcceptor> {
    serve_with(&Arc::new(CurrentCertificate::new(load(config, files)?, served)))
}

fn serve_with(in_force: &Arc<CurrentCertificate>) -> Result<TlsAcceptor> {
    let provider = Arc::new(kedge_egress::tls_provider());
    let mut server = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .context("failed to configure TLS")?
        .with_no_client_auth()
        .with_cert_resolver(Arc::clone(in_force) as _);
    server.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(TlsAcceptor::from(Arc::new(server)))
}

/// The files as they were last read.
struct KnownFiles {
    files: Files,
    /// Why they cannot be used.
    error: Option<String>,
}

/// Loads changed files. If they are invalid, the current certificate stays in use, because they may
/// be partially written.
fn reload_if_changed(
    config: &TlsConfig,
    known: &mut KnownFiles,
    in_force: &CurrentCertificate,
) -> Result<(), String> {
    let files = Files::read(config).map_err(|error| format!("{error:#}"))?;

    if files != known.files {
        let result = load(config, &files).map(|loaded| {
            *in_force.0.write() = loaded.key;
            in_force.1.set(loaded.not_after.saturating_mul(1_000));
            tracing::info!(certificate = %config.certificate_file.display(), "certificate reloaded");
            warn_of_expiry(config, loaded.not_after);
        });
        *known = KnownFiles { files, error: result.err().map(|error| format!("{error:#}")) };
    }
    known.error.clone().map_or(Ok(()), Err)
}

#[cfg(test)]
mod tests {
    use super::*;
    use rcgen::{CertificateParams, KeyPair};

    fn write(config: &TlsConfig, name: &str) -> Vec<u8> {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let certificate = CertificateParams::new([name.to_owned()]).unwrap().self_signed(&key);
        let certificate = certificate.unwrap();
        std::fs::write(&config.certificate_file, certificate.pem()).unwrap();
        std::fs::write(&config.key_file, key.serialize_pem()).unwrap();
        certificate.der().to_vec()
    }

    fn config(dir: &Path) -> TlsConfig {
        TlsConfig {
            certificate_file: dir.join("tls.crt"),
            key_file: dir.join("tls.key"),
            self_signed: false,
        }
    }

    fn refusal(config: &TlsConfig) -> String {
        match Files::read(config).and_then(|files| load(config, &files)) {
            Ok(_) => panic!("it was taken"),
            Err(error) => format!("{error:#}"),
        }
    }

    #[test]
    fn files_that_cannot_be_used_are_named() {
        let dir = tempfile::tempdir().unwrap();
        let config = config(dir.path());
        assert!(refusal(&config).contains("tls.crt cannot be read"), "{}", refusal(&config));
        write(&config, "a.example.com");
        std::fs::write(
            &config.key_file,
            KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap().serialize_pem(),
        )
        .unwrap();
        assert!(refusal(&config).contains("does not belong to"), "{}", refusal(&config));
        std::fs::write(&config.key_file, "no key").unwrap();
        assert!(refusal(&config).contains("contains no private key"), "{}", refusal(&config));
        std::fs::write(&config.certificate_file, "no certificate").unwrap();
        assert!(refusal(&config).contains("contains no certificate"), "{}", refusal(&config));
    }

    #[test]
    fn changed_files_are_loaded_unless_invalid() {
        let dir = tempfile::tempdir().unwrap();
        let config = config(dir.path());
        let first = write(&config, "a.example.com");
        let mut known = KnownFiles { files: Files::read(&config).unwrap(), error: None };
        let served = ServedCertificate::default();
        let in_force = CurrentCertificate::new(load(&config, &known.files).unwrap(), &served);
        let expires_ms = served.expires_ms();
        served.set(0);
        let current = || in_force.0.read().cert[0].to_vec();
        assert_eq!(current(), first);
        let second = write(&config, "b.example.com");
        reload_if_changed(&config, &mut known, &in_force).unwrap();
        assert_eq!(current(), second);
        assert_eq!(served.expires_ms(), expires_ms, "a reload updates the expiry");
        std::fs::write(
            &config.key_file,
            KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap().serialize_pem(),
        )
        .unwrap();
        for _ in 0..2 {
            let error = reload_if_changed(&config, &mut known, &in_force).unwrap_err();
            assert!(error.contains("does not belong to"), "{error}");
        }
        assert_eq!(current(), second, "half of a change");
    }
}
