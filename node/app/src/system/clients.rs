//! Serves `kedgectl`. Anchore's pipelines download it without credentials, so each archive is built
//! once and then kept in memory until its program changes.

use crate::error::AppError;
use crate::handler::{Handlers, Request, Response};
use crate::identity::Identity;
use crate::limits::CLIENT_BYTES_MAX;
use crate::{Context, blocking};
use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use http::header::CONTENT_DISPOSITION;
use kedge_api::anchore::usage::{AnchorectlQuery, Architecture, GetAnchorectl, OperatingSystem};
use kedge_api::kedge::clients::{ClientList, ClientProgram, ListClients, Operations};
use kedge_artifact::digest::Digest;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::io::{self, Cursor, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;
use tokio::sync::OnceCell;

const SUMS_FILE: &str = "SHA256SUMS";

pub(super) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(list_clients)
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct Platform {
    system: OperatingSystem,
    architecture: Architecture,
}

impl Platform {
    fn all() -> impl Iterator<Item = Self> {
        let systems = [OperatingSystem::Linux, OperatingSystem::Darwin, OperatingSystem::Windows];
        systems.into_iter().flat_map(|system| {
            [Architecture::Amd64, Architecture::Arm64]
                .map(|architecture| Self { system, architecture })
        })
    }

    /// Returns the names of the API and those of Rust.
    const fn names(self) -> ([&'static str; 2], [&'static str; 2]) {
        let (system, rust_system) = match self.system {
            OperatingSystem::Linux => ("linux", "linux"),
            OperatingSystem::Darwin => ("darwin", "macos"),
            OperatingSystem::Windows => ("windows", "windows"),
        };
        let (architecture, rust_architecture) = match self.architecture {
            Architecture::Amd64 => ("amd64", "x86_64"),
            Architecture::Arm64 => ("arm64", "aarch64"),
        };
        ([system, architecture], [rust_system, rust_architecture])
    }

    fn name(self) -> String {
        self.names().0.join("-")
    }

    fn is_own(self) -> bool {
        self.names().1 == [std::env::consts::OS, std::env::consts::ARCH]
    }

    fn is_windows(self) -> bool {
        self.system == OperatingSystem::Windows
    }

    /// Returns the path of the program in `app.clients_dir`.
    fn relative_path(self) -> String {
        format!("{}/kedgectl{}", self.name(), if self.is_windows() { ".exe" } else { "" })
    }
}

/// A program as it is on disk now.
#[derive(Clone, PartialEq, Eq)]
struct Program {
    path: PathBuf,
    size_bytes: u64,
    modified: Option<SystemTime>,
}

impl Program {
    /// Looks in `app.clients_dir`, and then beside the server.
    fn find(cx: &Context, platform: Platform) -> Option<Self> {
        let directory = Some(&cx.options().clients_dir).filter(|it| !it.is_empty());
        let configured = directory.map(|it| Path::new(it).join(platform.relative_path()));

        let server = std::env::current_exe().ok().filter(|_| platform.is_own());
        let beside = server.map(|server| server.with_file_name("kedgectl"));

        configured.into_iter().chain(beside).find_map(|path| {
            let metadata =
                std::fs::metadata(&path).ok().filter(|it| it.is_file() && it.len() > 0)?;
            Some(Self { path, size_bytes: metadata.len(), modified: metadata.modified().ok() })
        })
    }

    async fn read<T: Send + 'static>(
        &self,
        convert: impl FnOnce(&[u8]) -> io::Result<T> + Send + 'static,
    ) -> Result<T, AppError> {
        let failed =
            |cause| AppError::internal(format!("failed to read {}: {cause}", self.path.display()));
        if self.size_bytes > CLIENT_BYTES_MAX {
            return Err(failed(format!("the file is larger than {CLIENT_BYTES_MAX} bytes")));
        }

        let path = self.path.clone();
        blocking(move || convert(&std::fs::read(path)?))
            .await?
            .map_err(|error| failed(error.to_string()))
    }
}

struct Entry {
    program: Program,
    sha256: OnceCell<String>,
    archive: OnceCell<Bytes>,
}

/// By the name of the platform.
#[derive(Default)]
pub(super) struct Cache(Mutex<HashMap<String, Arc<Entry>>>);

fn entry(cx: &Context, platform: Platform) -> Option<Arc<Entry>> {
    let program = Program::find(cx, platform)?;
    let mut entries = cx.monitoring.clients.0.lock();

    if let Some(known) = entries.get(&platform.name()).filter(|it| it.program == program) {
        return Some(Arc::clone(known));
    }

    let entry = Arc::new(Entry { program, sha256: OnceCell::new(), archive: OnceCell::new() });
    entries.insert(platform.name(), Arc::clone(&entry));
    Some(entry)
}

async fn list_clients(cx: &Context, _: &Identity, _: ListClients) -> Result<ClientList, AppError> {
    let mut clients = Vec::new();

    for platform in Platform::all() {
        let Some(entry) = entry(cx, platform) else { continue };
        let digest = || entry.program.read(|bytes| Ok(Digest::of(bytes).hex()));

        clients.push(ClientProgram {
            operating_system: platform.system,
            architecture: platform.architecture,
            sha256: entry.sha256.get_or_try_init(digest).await?.clone(),
            size_bytes: entry.program.size_bytes,
        });
    }
    Ok(ClientList { clients })
}

pub(super) async fn get_anchorectl(
    cx: &Context,
    _: Request,
    GetAnchorectl { query }: GetAnchorectl,
) -> Result<Response, AppError> {
    let AnchorectlQuery { operating_system: system, architecture } = query;
    let platform = Platform { system, architecture };
    let entry = entry(cx, platform).ok_or_else(|| not_found(cx, platform))?;

    // The task outlives a client that disconnects, so that no request starts a second build.
    let build = kedge_task::spawn(async move {
        let pack = if platform.is_windows() { zip } else { tar };
        entry
            .archive
            .get_or_try_init(|| entry.program.read(move |bytes| pack(bytes).map(Bytes::from)))
            .await
            .cloned()
    });
    let archive = build.await.map_err(|error| AppError::internal(error.to_string()))??;

    let (media_type, extension) = if platform.is_windows() {
        ("application/zip", "zip")
    } else {
        ("application/gzip", "tar.gz")
    };
    let disposition = format!("attachment; filename=\"kedgectl-{}.{extension}\"", platform.name());
    Ok(Response::bytes(media_type, archive).with_header(CONTENT_DISPOSITION, disposition))
}

fn not_found(cx: &Context, platform: Platform) -> AppError {
    let available = Platform::all().filter(|it| Program::find(cx, *it).is_some());
    let available: Vec<String> = available.map(Platform::name).collect();
    let available = if available.is_empty() { "none".to_owned() } else { available.join(", ") };

    let text = format!(
        "this node has no kedgectl for {} (available: {available}); an operator can add {} to the \
         directory app.clients_dir",
        platform.name(),
        platform.relative_path()
    );
    AppError::not_found("program_not_found", text)
}

/// `anchorectl` is the file and `kedgectl` the link, because pipelines extract only the former.
fn tar(program: &[u8]) -> io::Result<Vec<u8>> {
    let sums = format!("{}  anchorectl\n", Digest::of(program).hex());
    let header = |kind, mode, size: usize| {
        let mut header = tar::Header::new_ustar();
        header.set_entry_type(kind);
        header.set_mode(mode);
        header.set_size(size as u64);
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(1);
        header
    };

    let mut archive = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::fast()));
    archive.append_data(
        &mut header(tar::EntryType::Regular, 0o755, program.len()),
        "anchorectl",
        program,
    )?;
    archive.append_link(
        &mut header(tar::EntryType::Symlink, 0o755, 0),
        "kedgectl",
        "anchorectl",
    )?;
    archive.append_data(
        &mut header(tar::EntryType::Regular, 0o644, sums.len()),
        SUMS_FILE,
        sums.as_bytes(),
    )?;

    archive.into_inner()?.finish()
}

/// Windows gets two copies, because creating a link needs a privilege.
fn zip(program: &[u8]) -> io::Result<Vec<u8>> {
    let sha256 = Digest::of(program).hex();
    let sums = format!("{sha256}  anchorectl.exe\n{sha256}  kedgectl.exe\n");
    let options = zip::write::SimpleFileOptions::default();

    let mut archive = zip::ZipWriter::new(Cursor::new(Vec::new()));
    for (name, bytes) in
        [("anchorectl.exe", program), ("kedgectl.exe", program), (SUMS_FILE, sums.as_bytes())]
    {
        archive.start_file(name, options)?;
        archive.write_all(bytes)?;
    }

    Ok(archive.finish()?.into_inner())
}
