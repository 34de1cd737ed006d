//! CPU time and memory of a process, read from `/proc`, and the cores on which processes run.

use std::collections::HashMap;
use std::ffi::OsString;
use std::fs;
use std::io::{self, Error};
use std::time::Duration;

use rustix::process::{
    Pid, PidfdFlags, PidfdGetfdFlags, Resource, Rlimit, getrlimit, pidfd_getfd, pidfd_open, setrlimit,
};
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};
use socket2::Socket;

/// How long the threads of a process have used and waited for cores.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// CPU time.
    pub ran: Duration,
    /// The time in which the threads were ready to run, but other programs used the core. Zero if the kernel does not
    /// report it.
    pub waited: Duration,
}

impl Usage {
    /// Usage of the current threads of `pid`: from `schedstat` in nanoseconds, or from `stat` in steps of 10 ms.
    pub fn of(pid: u32) -> io::Result<Self> {
        Self::of_threads(pid).or_else(|_| Ok(Self { ran: cpu_time(pid)?, waited: Duration::ZERO }))
    }

    fn of_threads(pid: u32) -> io::Result<Self> {
        let mut usage = Self::default();
        for thread in threads(pid)?.values() {
            usage.ran += thread.ran;
            usage.waited += thread.waited;
        }
        Ok(usage)
    }
}

/// The usage of each current thread of `pid`, by the thread's ID.
fn threads(pid: u32) -> io::Result<HashMap<OsString, Usage>> {
    let mut threads = HashMap::new();
    for thread in fs::read_dir(format!("/proc/{pid}/task"))? {
        let thread = thread?;
        // The thread may have ended meanwhile.
        let Ok(schedstat) = fs::read_to_string(thread.path().join("schedstat")) else { continue };
        let mut fields = schedstat.split_whitespace().map_while(|field| field.parse().ok()).map(Duration::from_nanos);
        let (Some(ran), Some(waited)) = (fields.next(), fields.next()) else {
            return Err(Error::other("schedstat is not as expected"));
        };
        threads.insert(thread.file_name(), Usage { ran, waited });
    }
    if threads.values().all(|usage| usage.ran.is_zero()) {
        Err(Error::other("schedstat is not kept"))
    } else {
        Ok(threads)
    }
}

/// Measures the CPU time of a process whose idle threads may end. The difference of two [`Usage`]s would then be too
/// low by all the time that such a thread has ever used.
#[derive(Debug)]
pub(crate) struct CpuMeter {
    pid: u32,
    before: HashMap<OsString, Usage>,
}

impl CpuMeter {
    pub(crate) fn start(pid: u32) -> io::Result<Self> {
        Ok(Self { pid, before: threads(pid)? })
    }

    pub(crate) fn stop(self) -> io::Result<Duration> {
        let before = |id: &OsString| self.before.get(id).map_or(Duration::ZERO, |usage| usage.ran);
        Ok(threads(self.pid)?.iter().map(|(id, usage)| usage.ran.saturating_sub(before(id))).sum())
    }
}

fn cpu_time(pid: u32) -> io::Result<Duration> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat"))?;
    // The program name in brackets may contain spaces and brackets, so the fields are read after the last bracket.
    let fields = stat.rsplit_once(')').map_or("", |(_, fields)| fields);
    let mut ticks = fields.split_whitespace().skip(11).map_while(|field| field.parse::<u64>().ok());
    match (ticks.next(), ticks.next()) {
        (Some(user), Some(system)) => {
            Ok(Duration::from_secs_f64((user + system) as f64 / rustix::param::clock_ticks_per_second() as f64))
        }
        _ => Err(Error::other(format!("/proc/{pid}/stat is not as expected"))),
    }
}

/// The resident memory of `pid` in bytes. `smaps_rollup` is exact; VmRSS in `status` is only approximate in recent
/// kernels.
pub fn resident_bytes(pid: u32) -> io::Result<u64> {
    let (file, name) = match fs::read_to_string(format!("/proc/{pid}/smaps_rollup")) {
        Ok(file) => (file, "Rss:"),
        Err(_) => (fs::read_to_string(format!("/proc/{pid}/status"))?, "VmRSS:"),
    };
    let line = file.lines().find_map(|line| line.strip_prefix(name));
    let kib = line.and_then(|line| line.trim().trim_end_matches(" kB").parse::<u64>().ok());
    kib.map(|kib| kib * 1024).ok_or_else(|| Error::other(format!("/proc/{pid} tells no resident memory")))
}

/// The largest resident memory that `pid` has had, in bytes.
pub fn peak_bytes(pid: u32) -> io::Result<u64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status"))?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let kib = line.and_then(|line| line.trim().trim_end_matches(" kB").parse::<u64>().ok());
    kib.map(|kib| kib * 1024).ok_or_else(|| Error::other(format!("/proc/{pid} tells no peak of its memory")))
}

/// Sets the size of the kernel's send buffer for connections that `pid` will accept. This works for any server, because
/// connections inherit the option from its listeners.
pub fn narrow_listeners(pid: u32, send_bytes: usize) -> io::Result<()> {
    listeners(pid)?.iter().try_for_each(|listener| listener.set_send_buffer_size(send_bytes))
}

/// Copies of the listening sockets of `pid`.
pub(crate) fn listeners(pid: u32) -> io::Result<Vec<Socket>> {
    let mut listeners = Vec::new();
    let process = i32::try_from(pid).ok().and_then(Pid::from_raw).ok_or(io::ErrorKind::NotFound)?;
    let process = pidfd_open(process, PidfdFlags::empty())?;
    for entry in fs::read_dir(format!("/proc/{pid}/fd"))? {
        let Some(number) = entry?.file_name().to_str().and_then(|name| name.parse().ok()) else { continue };
        // A file that was closed meanwhile was not the listener.
        let Ok(file) = pidfd_getfd(&process, number, PidfdGetfdFlags::empty()) else { continue };
        let socket = Socket::from(file);
        if socket.is_listener().unwrap_or(false) {
            listeners.push(socket);
        }
    }
    Ok(listeners)
}

/// Raises the soft limit of open files to the hard limit, and returns it.
pub fn raise_open_files() -> io::Result<u64> {
    let limit = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit })?;
    Ok(limit.maximum.unwrap_or(u64::MAX))
}

/// Restricts this thread, and the processes that it starts later, to `cores`. Cores that do not exist are ignored.
pub fn pin(cores: &[usize]) -> io::Result<()> {
    let mut set = CpuSet::new();
    for &core in cores.iter().filter(|&&core| core < CpuSet::MAX_CPU) {
        set.set(core);
    }
    Ok(sched_setaffinity(None, &set)?)
}

/// The number of cores that this thread may use.
pub fn cores() -> io::Result<usize> {
    Ok(sched_getaffinity(None)?.count() as usize)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_can_be_read() {
        let own = std::process::id();
        // `Usage` leaves out the threads of tests that have ended, and `cpu_time` includes them. But `cpu_time` adds
        // two fields that are each rounded down to 10 ms, so it can be up to 20 ms lower.
        while Usage::of(own).expect("a process knows its usage").ran < Duration::from_millis(50) {}
        assert!(cpu_time(own).expect("and its CPU time") >= Duration::from_millis(30));
        assert!(resident_bytes(own).expect("it has memory") > 100_000);
    }
}
