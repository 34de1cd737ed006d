//! The memory of the machine, and what the cgroups of this process allow it. Other systems than Linux lack these files,
//! and so have no limit.

use std::path::{Path, PathBuf};

/// Version 1 of cgroups writes "no limit" as a number close to 2^63.
const UNLIMITED_FROM_BYTES: u64 = 1 << 62;

/// The lowest limit of the process's cgroup and of those above it, in bytes.
pub(crate) fn memory_limit() -> Option<usize> {
    let bytes = find_limit(|path| std::fs::read(path).ok().map(|text| String::from_utf8_lossy(&text).into_owned()))?;
    usize::try_from(bytes).ok()
}

/// The memory of the machine, in bytes.
pub(crate) fn machine_memory() -> Option<usize> {
    let kib = number_after("MemTotal:", &std::fs::read_to_string("/proc/meminfo").ok()?)?;
    usize::try_from(kib.checked_mul(1024)?).ok()
}

fn number_after(name: &str, lines: &str) -> Option<u64> {
    lines.lines().find_map(|line| line.strip_prefix(name)?.split_whitespace().next()?.parse().ok())
}

fn find_limit(read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let cgroups = read("/proc/self/cgroup".as_ref())?;
    let mounts = read("/proc/self/mountinfo".as_ref())?;
    let files = mounts.lines().filter_map(|mount| limit_files(mount, &cgroups)).flatten();
    // Version 2 of cgroups writes "no limit" as `max`, which is skipped because it is not a number.
    let limit = |text: String| text.trim().parse().ok().or_else(|| number_after("hierarchical_memory_limit ", &text));
    files.filter_map(|file| limit(read(&file)?)).filter(|bytes| *bytes < UNLIMITED_FROM_BYTES).min()
}

/// The files with the memory limits of this process; `None` unless `mount`, a line of `mountinfo`, mounts the process's
/// cgroups. The formats are those of proc_pid_mountinfo(5) and cgroups(7).
fn limit_files(mount: &str, cgroups: &str) -> Option<Vec<PathBuf>> {
    let (place, file_system) = mount.split_once(" - ")?;
    // The fourth and fifth fields are paths, with octal escapes for spaces and backslashes.
    let mut paths = place.split(' ').skip(3).map(|path| path.replace("\\040", " ").replace("\\134", "\\"));
    let root = paths.next()?;
    let mount_point = paths.next()?;
    let has = |list: &str, name| list.split(',').any(|entry| entry == name);
    // For version 2 of cgroups, the line in `/proc/self/cgroup` has an empty list of controllers.
    let (controller, names) = match file_system.split(' ').collect::<Vec<_>>()[..] {
        // Above `memory.high`, the kernel slows the process down until it hardly runs.
        ["cgroup2", ..] => ("", ["memory.max", "memory.high"]),
        // `memory.stat` has the limit of the cgroups above, which a container may not see.
        ["cgroup", _, options] if has(options, "memory") => ("memory", ["memory.limit_in_bytes", "memory.stat"]),
        _ => return None,
    };

    // Each line has the form `id:controllers:path`.
    let mut entries = cgroups.lines().filter_map(|line| line.split_once(':')?.1.split_once(':'));
    let (_, cgroup) = entries.find(|(controllers, _)| has(controllers, controller))?;
    // A container often mounts only its own part of the cgroup tree, which begins at `root`.
    let inside = Path::new(cgroup).strip_prefix(root).ok().filter(|inside| !inside.starts_with(".."))?;
    let mut files = Vec::new();
    for folder in inside.ancestors() {
        for name in names {
            files.push(Path::new(&mount_point).join(folder).join(name));
        }
    }
    Some(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    const V2: &str = "30 24 0:26 / /cg rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate";
    const V1: &str =
        "37 36 0:33 / /cg/cpu rw - cgroup cgroup rw,cpu\n40 36 0:36 / /cg/mem rw - cgroup cgroup rw,memory";
    const NONE_V1: &str = "9223372036854771712\n";

    fn limit(cgroups: &str, mounts: &str, files: &[(&str, &str)]) -> Option<u64> {
        let all = [&[("/proc/self/cgroup", cgroups), ("/proc/self/mountinfo", mounts)], files].concat();
        find_limit(|path| all.iter().find(|(name, _)| Path::new(name) == path).map(|(_, text)| (*text).to_owned()))
    }

    #[test]
    fn version_2_takes_the_lowest_limit_of_nested_cgroups() {
        assert_eq!(limit("0::/\n", V2, &[("/cg/memory.max", "512\n")]), Some(512));
        assert_eq!(limit("0::/\n", V2, &[("/cg/memory.max", "max\n")]), None);
        for (pod, container, lowest) in [("512", "max", 512), ("512", "256", 256), ("128", "256", 128)] {
            let files = [("/cg/pod/memory.max", pod), ("/cg/pod/a:b/memory.max", container), ("/cg/x/memory.max", "1")];
            assert_eq!(limit("0::/pod/a:b\n", V2, &files), Some(lowest));
        }
    }

    #[test]
    fn version_1_reads_the_tree_of_the_memory_controller() {
        let (cgroups, both) = ("5:cpu:/x\n4:blkio,memory:/pod/app\n0::/\n", format!("{V1}\n{V2}"));
        let files = |pod| {
            let own = ("/cg/mem/pod/app/memory.limit_in_bytes", NONE_V1);
            [own, ("/cg/mem/pod/memory.limit_in_bytes", pod), ("/cg/mem/x/memory.limit_in_bytes", "1")]
        };
        assert_eq!(limit(cgroups, &both, &files("512\n")), Some(512));
        assert_eq!(limit(cgroups, &both, &files(NONE_V1)), None);
    }

    #[test]
    fn a_container_may_see_only_its_own_part_of_the_tree() {
        let mount = r"40 36 0:36 /docker/a\134x2db /my\040cg ro - cgroup cgroup rw,memory";
        let files = [("/my cg/memory.limit_in_bytes", "512"), ("/my cg/app/memory.limit_in_bytes", "256")];
        assert_eq!(limit(r"4:memory:/docker/a\x2db", mount, &files), Some(512));
        assert_eq!(limit(r"4:memory:/docker/a\x2db/app", mount, &files), Some(256));
        assert_eq!(limit("4:memory:/other", mount, &files), None);
        assert_eq!(limit("0::/../other", V2, &[("/cg/memory.max", "512")]), None);
    }

    #[test]
    fn the_limit_for_throttling_and_that_of_an_unseen_parent_count() {
        assert_eq!(limit("0::/\n", V2, &[("/cg/memory.max", "512\n"), ("/cg/memory.high", "256\n")]), Some(256));
        let stat = "cache 1\nhierarchical_memory_limit 512\nhierarchical_memsw_limit 2\n";
        let files = [("/cg/mem/memory.limit_in_bytes", NONE_V1), ("/cg/mem/memory.stat", stat)];
        assert_eq!(limit("4:memory:/\n", V1, &files), Some(512));
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn the_memory_of_the_machine_is_read_in_bytes() {
        assert_eq!(number_after("MemTotal:", "MemTotal:       16384 kB\nMemFree: 1 kB\n"), Some(16384));
        assert!(machine_memory().is_none_or(|bytes| bytes > 100 << 20));
    }

    #[test]
    fn missing_and_malformed_files_mean_no_limit() {
        assert_eq!(find_limit(|_| None), None);
        assert_eq!(limit("", V2, &[("/cg/memory.max", "512")]), None);
        assert_eq!(limit("0::/", "30 - cgroup2\nx", &[("/cg/memory.max", "512")]), None);
    }
}
