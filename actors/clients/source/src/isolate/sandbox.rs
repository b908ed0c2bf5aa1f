//! The sandbox that a child enters before it reads untrusted input.
//!
//! It sets resource limits, `no_new_privs` and a parent death signal. A seccomp filter allows only
//! memory, threads, locks, clocks and I/O on descriptors that are already open. The child cannot
//! open a file, create a socket, run a program or inspect another process.

use super::wire::{ChildBudget, Sandbox};
use rustix::process::{Resource, Rlimit, Signal, set_parent_process_death_signal, setrlimit};
use seccompiler::{
    BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter,
    SeccompRule,
};
use std::collections::BTreeMap;
use std::io;

/// Margin between the memory budget and the kernel's limit, which also counts thread stacks and
/// memory cached by the allocator.
const MEMORY_SLACK_BYTES: u64 = 256 << 20;
/// Address space beyond the memory budget, because allocators reserve more than they use.
const ADDRESS_SLACK_BYTES: u64 = 16 << 30;
/// Enough for the socket, standard output and error, one pipe per layer in flight, and one file in
/// `/proc`.
const DESCRIPTORS_MAX: u64 = 64;
/// Lets a node's requests come first, and its background work last.
const LAYER_READER_NICE: i32 = 5;

/// Enters the sandbox permanently. An unavailable feature is reported but is not fatal: a container
/// may have disabled it, and then provides isolation itself.
pub(super) fn enter(budget: &ChildBudget) -> Sandbox {
    // A large image keeps several threads busy for minutes. They inherit this priority.
    let _ = rustix::process::nice(LAYER_READER_NICE);

    enter_with(budget.memory_bytes.saturating_add(MEMORY_SLACK_BYTES), budget.cpu_seconds)
}

/// Like [`enter`], with the exact number of bytes at which the kernel refuses allocations.
pub(super) fn enter_with(memory_bytes: u64, cpu_seconds: u64) -> Sandbox {
    // Make the OOM killer choose the child before the node.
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
    // No process limit is set: that limit counts every thread of the user, so no value would be
    // correct. The seccomp filter forbids new processes instead.
    let mut worst = Ok(());
    for (resource, value) in limits {
        let set = setrlimit(resource, Rlimit { current: Some(value), maximum: Some(value) });
        worst = worst.and(set);
    }
    // The soft limit sends SIGXCPU, which identifies the cause. The hard limit sends SIGKILL.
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

/// System calls that are allowed with any arguments.
const ALLOWED_CALLS: [i64; 31] = [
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

/// System calls that only an exploit would make. They kill the process with SIGSYS, which
/// identifies the cause.
const FATAL_CALLS: [i64; 14] = [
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
        ALLOWED_CALLS.into_iter().map(|call| (call, Vec::new())).collect();
    let own = u64::from(std::process::id());
    let executable = u64::from(libc::PROT_EXEC.unsigned_abs());
    let thread = u64::from(libc::CLONE_THREAD.unsigned_abs());
    let when = [
        // Forbid executable memory.
        (libc::SYS_mmap, vec![masked(2, executable, 0)?]),
        (libc::SYS_mprotect, vec![masked(2, executable, 0)?]),
        // Allow threads but not processes. seccomp cannot inspect the flags of `clone3`, so it
        // returns ENOSYS and the C library falls back to `clone`.
        (libc::SYS_clone, vec![masked(0, thread, thread)?]),
        // An aborting panic signals its own process.
        (libc::SYS_tgkill, vec![equal(0, own)?]),
        // Allow naming threads.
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
    // Other calls fail with ENOSYS. Programs handle this error, and the C library has fallbacks for
    // it.
    let others = SeccompAction::Errno(errno);
    let allowed = SeccompFilter::new(rules()?, others, SeccompAction::Allow, architecture)?;
    let deadly = FATAL_CALLS.into_iter().map(|call| (call, Vec::new())).collect();
    let (deny, allow) = (SeccompAction::KillProcess, SeccompAction::Allow);
    let deadly = SeccompFilter::new(deadly, allow, deny, architecture)?;
    // The kernel applies the strictest result of all filters. The first filter must allow
    // installing the second.
    let programs: [BpfProgram; 2] = [deadly.try_into()?, allowed.try_into()?];
    for program in &programs {
        seccompiler::apply_filter(program).map_err(io::Error::other)?;
    }
    Ok(())
}
