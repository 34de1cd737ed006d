//! What differs between the servers that tests run: their programs, their configuration and their signals.

use std::fs;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::{Path, PathBuf};
use std::process::Command;

use super::skip::find_also_in_or_skip;
use super::system::unprivileged_command;

#[derive(Clone, Copy, Debug)]
pub(super) enum ServerKind {
    Nats,
    Redis,
    Sentinel,
    Postgres,
    PgBouncer,
}

impl ServerKind {
    /// Finds the program, or skips the test.
    pub(super) fn find(self) -> Option<PathBuf> {
        let (program, folder) = match self {
            Self::Nats => ("nats-server", None),
            Self::Redis | Self::Sentinel => ("redis-server", None),
            Self::Postgres => ("postgres", newest_debian_postgres()),
            Self::PgBouncer => ("pgbouncer", None),
        };
        find_also_in_or_skip(program, folder, "cargo xtask test")
    }

    pub(super) fn url(self, address: &str) -> String {
        match self {
            Self::Nats => format!("nats://{address}"),
            Self::Redis | Self::Sentinel => format!("redis://{address}"),
            Self::Postgres | Self::PgBouncer => format!("postgres://postgres@{address}/postgres"),
        }
    }

    /// Writes the files that the server needs, and returns the command that starts it.
    pub(super) fn prepare(self, program: &Path, folder: &Path, port: u16, config: &str) -> Command {
        let file = folder.join(if matches!(self, Self::Postgres) { "postgresql.conf" } else { "server.conf" });
        let mut command = match self {
            Self::Nats | Self::Redis | Self::Sentinel => Command::new(program),
            Self::Postgres | Self::PgBouncer => unprivileged_command(program, folder),
        };
        match self {
            Self::Nats => command.arg("-c").arg(&file),
            Self::Redis => command.arg(&file),
            Self::Sentinel => command.arg(&file).arg("--sentinel"),
            Self::Postgres => {
                if !folder.join("PG_VERSION").exists() {
                    initdb(program, folder);
                }
                // `LC_ALL=C` keeps the server's log in English, because the test waits for an English line.
                command.arg("-D").arg(folder).env("LC_ALL", "C")
            }
            Self::PgBouncer => {
                fs::write(folder.join("users.txt"), "\"postgres\" \"\"\n").expect("the users can be written");
                command.arg(&file)
            }
        };
        let text = format!("{}{config}\n", self.configuration(folder, port));
        fs::write(file, text).expect("the configuration can be written");
        command
    }

    /// A part of the line that the server logs when it is ready.
    pub(super) fn ready(self) -> &'static str {
        match self {
            Self::Nats => "Server is ready",
            Self::Redis => "Ready to accept connections",
            Self::Sentinel => "Sentinel ID is",
            Self::Postgres => "database system is ready to accept",
            Self::PgBouncer => "process up",
        }
    }

    /// The signal that ends the server in an orderly way, without waiting for its clients to leave.
    pub(super) fn stop_signal(self) -> &'static str {
        match self {
            Self::Nats | Self::Redis | Self::Sentinel => "TERM",
            Self::Postgres | Self::PgBouncer => "INT",
        }
    }

    fn configuration(self, folder: &Path, port: u16) -> String {
        let folder = folder.display();
        match self {
            Self::Nats => format!("listen: \"127.0.0.1:{port}\"\njetstream {{ store_dir: \"{folder}\" }}\n"),
            // `fsync` is off. Redis and PostgreSQL write before they answer, which is enough if only their process
            // dies. An `fsync` would block them for as long as other programs keep the disk busy.
            Self::Redis => {
                format!("bind 127.0.0.1\nport {port}\ndir \"{folder}\"\nsave \"\"\nappendonly yes\nappendfsync no\n")
            }
            Self::Sentinel => format!("bind 127.0.0.1\nport {port}\ndir \"{folder}\"\n"),
            // With `mmap`, PostgreSQL keeps its dynamic shared memory in the server's folder, so removing the folder
            // frees that memory.
            Self::Postgres => format!(
                "listen_addresses = '127.0.0.1'\nport = {port}\nunix_socket_directories = '{folder}'\nfsync = off\n\
                 shared_buffers = 16MB\ndynamic_shared_memory_type = mmap\n"
            ),
            Self::PgBouncer => format!(
                "[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\nunix_socket_dir =\nauth_type = trust\n\
                 auth_file = {folder}/users.txt\npool_mode = transaction\n"
            ),
        }
    }
}

/// Debian installs each version of PostgreSQL in a folder of its own, which is not in the `PATH`.
fn newest_debian_postgres() -> Option<PathBuf> {
    let versions = fs::read_dir("/usr/lib/postgresql").ok()?.flatten();
    let folders =
        versions.filter_map(|it| Some((it.file_name().to_str()?.parse::<u32>().ok()?, it.path().join("bin"))));
    folders.filter(|(_, folder)| folder.join("postgres").is_file()).max().map(|(_, folder)| folder)
}

/// Fills `folder` with an empty database. `initdb` takes a second, so a copy of its result stays beside the test program.
fn initdb(postgres: &Path, folder: &Path) {
    let program = postgres.canonicalize().expect("the server exists").with_file_name("initdb");
    let template = template_of(&program);
    if template.as_ref().is_some_and(|template| template.exists() && copy_folder(template, folder)) {
        return;
    }
    let mut command = unprivileged_command(&program, folder);
    command.args(["--auth=trust", "--encoding=UTF8", "--locale=C", "--username=postgres", "--no-sync"]).arg(folder);
    let output = command.output().unwrap_or_else(|error| panic!("cannot run {}: {error}", program.display()));
    assert!(output.status.success(), "initdb failed:\n{}", String::from_utf8_lossy(&output.stderr));
    if let Some((template, name)) = template.zip(folder.file_name()) {
        // Other tests must not see half a template. If one of them was faster, the renaming fails.
        let unfinished = template.with_file_name(name);
        if !copy_folder(folder, &unfinished) || fs::rename(&unfinished, template).is_err() {
            let _ = fs::remove_dir_all(unfinished);
        }
    }
}

/// Where the result of this version of `initdb` is kept.
fn template_of(initdb: &Path) -> Option<PathBuf> {
    let mut version = DefaultHasher::new();
    (initdb, initdb.metadata().ok()?.modified().ok()?).hash(&mut version);
    Some(std::env::current_exe().ok()?.with_file_name(format!("initdb-{:x}", version.finish())))
}

/// Copies a folder with its owner and permissions, which PostgreSQL checks. Returns whether that has worked.
fn copy_folder(from: &Path, to: &Path) -> bool {
    Command::new("cp").arg("-Rp").arg(from.join(".")).arg(to).output().is_ok_and(|output| output.status.success())
}
