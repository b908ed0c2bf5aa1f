//! What a child shuts itself in with, before it sees the first hostile byte.
//!
//! Limits of the kernel on memory, time, files and processes; no new privileges; death with the
//! parent; and a filter of system calls that leaves what computing needs: memory, threads, locks,
//! clocks, and reading and writing of descriptors that are open already. There is no way left to
//! open a file, make a socket, start a program or look at another process.

use super::wire::{ChildBudget, Sandbox};
use rustix::process::{Resource, Rlimit, Signal, set_parent_process_death_signal, setrlimit};
use seccompiler::{
    BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter,
    SeccompRule,
};
use std::collections::BTreeMap;
use std::io;

/// Above the memory budget by this the kernel gives no more: stacks of threads and what the
/// allocator keeps back count for the kernel, but are not held.
const MEMORY_SLACK_BYTES: u64 = 256 << 20;
/// Address space beyond the memory budget: allocators reserve without using.
const ADDRESS_SLACK_BYTES: u64 = 16 << 30;
/// Descriptors: the socket, standard output and error, one pipe for each layer in flight, and
/// one of `/proc`.
const DESCRIPTORS_MAX: u64 = 64;

/// Shuts this process in for good. What the kernel does not offer is told, not fatal: a container
/// may have taken it away, and is then itself a wall.
pub(super) fn enter(budget: &ChildBudget) -> Sandbox {
    enter_with(budget.memory_bytes.saturating_add(MEMORY_SLACK_BYTES), budget.cpu_seconds)
}

/// Like [`enter`], with the exact number of bytes at which the kernel refuses allocations.
pub(super) fn enter_with(memory_bytes: u64, cpu_seconds: u64) -> Sandbox {
    // Under memory pressure the child goes first, and not the node.
    let _ = std::fs::write("/proc/self/oom_score_adj", "1000");
    let rlimits = limit(memory_bytes, cpu_seconds).is_ok();
    let _ = set_parent_process_death_signal(Some(Signal::KILL));
    let unprivileged = rustix::thread::set_no_new_privs(true).is_ok();
    let seccomp = unprivileged && filter().is_ok();
    Sandbox { rlimits, seccomp }
}

fn limit(memory: u64, cpu_seconds: u64) -> rustix::io::Result<()> {
    let limits = [
        (Resource::Data, memory),
        (Resource::As, memory.saturating_add(ADDRESS_SLACK_BYTES)),
        (Resource::Nofile, DESCRIPTORS_MAX),
        (Resource::Fsize, 0),
        (Resource::Core, 0),
        (Resource::Memlock, 0),
    ];
    // The limit on processes counts every thread of every program of the user, so there is no
    // right number; the filter of system calls is what forbids processes.
    let mut worst = Ok(());
    for (resource, value) in limits {
        let set = setrlimit(resource, Rlimit { current: Some(value), maximum: Some(value) });
        worst = worst.and(set);
    }
    // At the first the kernel says why it ends the process, at the second it does not.
    let (current, maximum) = (cpu_seconds, cpu_seconds.saturating_add(5));
    let time = Rlimit { current: Some(current), maximum: Some(maximum) };
    worst = worst.and(setrlimit(Resource::Cpu, time));
    worst
}

/// `op(argument & mask) == value`, on the argument's low 32 bits.
fn masked(argument: u8, mask: u64, value: u64) -> Result<SeccompCondition, seccompiler::Error> {
    let op = SeccompCmpOp::MaskedEq(mask);
    Ok(SeccompCondition::new(argument, SeccompCmpArgLen::Dword, op, value)?)
}

fn equal(argument: u8, value: u64) -> Result<SeccompCondition, seccompiler::Error> {
    Ok(SeccompCondition::new(argument, SeccompCmpArgLen::Dword, SeccompCmpOp::Eq, value)?)
}

/// System calls that computing needs, whatever their arguments.
const FREE: [i64; 31] = [
    libc::SYS_read,
    libc::SYS_write,
    libc::SYS_readv,
    libc::SYS_writev,
    libc::SYS_pread64,
    libc::SYS_recvmsg,
    libc::SYS_close,
    libc::SYS_lseek,
    libc::SYS_munmap,
    libc::SYS_mremap,
    libc::SYS_madvise,
    libc::SYS_brk,
    libc::SYS_futex,
    libc::SYS_set_robust_list,
    libc::SYS_rseq,
    libc::SYS_rt_sigaction,
    libc::SYS_rt_sigprocmask,
    libc::SYS_rt_sigreturn,
    libc::SYS_sigaltstack,
    libc::SYS_exit,
    libc::SYS_exit_group,
    libc::SYS_restart_syscall,
    libc::SYS_sched_yield,
    libc::SYS_sched_getaffinity,
    libc::SYS_getrandom,
    libc::SYS_clock_gettime,
    libc::SYS_clock_nanosleep,
    libc::SYS_nanosleep,
    libc::SYS_gettid,
    libc::SYS_getpid,
    libc::SYS_membarrier,
];

/// System calls that only an intruder makes: the process ends at once, and the signal is the
/// evidence.
const DEADLY: [i64; 14] = [
    libc::SYS_socket,
    libc::SYS_socketpair,
    libc::SYS_connect,
    libc::SYS_bind,
    libc::SYS_listen,
    libc::SYS_accept4,
    libc::SYS_execve,
    libc::SYS_execveat,
    libc::SYS_ptrace,
    libc::SYS_process_vm_readv,
    libc::SYS_process_vm_writev,
    libc::SYS_io_uring_setup,
    libc::SYS_bpf,
    libc::SYS_mount,
];

fn rules() -> Result<BTreeMap<i64, Vec<SeccompRule>>, seccompiler::Error> {
    let mut rules: BTreeMap<i64, Vec<SeccompRule>> =
        FREE.into_iter().map(|call| (call, Vec::new())).collect();
    let own = u64::from(std::process::id());
    let executable = u64::from(libc::PROT_EXEC.unsigned_abs());
    let thread = u64::from(libc::CLONE_THREAD.unsigned_abs());
    let when = [
        // No memory that can be executed is made.
        (libc::SYS_mmap, vec![masked(2, executable, 0)?]),
        (libc::SYS_mprotect, vec![masked(2, executable, 0)?]),
        // Threads, no processes. `clone3` hides its flags in memory, so it "does not exist" and
        // the C library falls back to `clone`.
        (libc::SYS_clone, vec![masked(0, thread, thread)?]),
        // A panic that aborts signals itself.
        (libc::SYS_tgkill, vec![equal(0, own)?]),
        // Names of threads.
        (libc::SYS_prctl, vec![equal(0, u64::from(libc::PR_SET_NAME.unsigned_abs()))?]),
        (libc::SYS_fcntl, vec![equal(1, u64::from(libc::F_GETFD.unsigned_abs()))?]),
    ];
    for (call, conditions) in when {
        rules.insert(call, vec![SeccompRule::new(conditions)?]);
    }
    Ok(rules)
}

fn filter() -> Result<(), Box<dyn std::error::Error>> {
    let architecture = std::env::consts::ARCH.try_into()?;
    let errno = u32::try_from(libc::ENOSYS)?;
    // "Does not exist" is what programs are prepared for; the C library has other ways then.
    let others = SeccompAction::Errno(errno);
    let allowed = SeccompFilter::new(rules()?, others, SeccompAction::Allow, architecture)?;
    let deadly = DEADLY.into_iter().map(|call| (call, Vec::new())).collect();
    let (deny, allow) = (SeccompAction::KillProcess, SeccompAction::Allow);
    let deadly = SeccompFilter::new(deadly, allow, deny, architecture)?;
    // The kernel takes the sternest answer of all filters. The first must allow the second.
    let programs: [BpfProgram; 2] = [deadly.try_into()?, allowed.try_into()?];
    for program in &programs {
        seccompiler::apply_filter(program).map_err(io::Error::other)?;
    }
    Ok(())
}
