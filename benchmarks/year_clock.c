// A preloaded library with which year.py moves a node's clocks ahead, as if the node had been idle.
//
// The file $YEAR_CLOCK holds a `struct jump`. Besides the clocks, this library adjusts the two calls through
// which Rust's standard library exchanges times with the kernel: futex and statx.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <linux/futex.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

struct jump {
    int64_t offset_s;
    // The real time at which the previous simulated day ended.
    int64_t last_day_real_s;
};

static const volatile struct jump *jump;
static int (*real_clock)(clockid_t, struct timespec *);
static long (*real_syscall)(long, ...);

// An allocator can read the clock before constructors run.
__attribute__((constructor)) static void load(void) {
    if (jump) return;
    real_clock = dlsym(RTLD_NEXT, "clock_gettime");
    real_syscall = dlsym(RTLD_NEXT, "syscall");
    int file = open(getenv("YEAR_CLOCK"), O_RDONLY);
    jump = mmap(nullptr, sizeof *jump, PROT_READ, MAP_SHARED, file, 0);
    if (jump == MAP_FAILED) abort();
    close(file);
}

int clock_gettime(clockid_t clock, struct timespec *now) {
    load();
    int result = real_clock(clock, now);
    if (clock == CLOCK_REALTIME || clock == CLOCK_MONOTONIC) now->tv_sec += jump->offset_s;
    return result;
}

// The kernel compares an absolute timeout with the real clock.
long syscall(long number, ...) {
    load();
    long args[6];
    va_list list;
    va_start(list, number);
    for (int i = 0; i < 6; i++) args[i] = va_arg(list, long);
    va_end(list);
    struct timespec deadline;
    if (number == SYS_futex && ((int)args[1] & FUTEX_CMD_MASK) == FUTEX_WAIT_BITSET && args[3]) {
        deadline = *(struct timespec *)args[3];
        deadline.tv_sec -= jump->offset_s;
        if (deadline.tv_sec < 0) deadline.tv_sec = 0;
        args[3] = (long)&deadline;
    }
    return real_syscall(number, args[0], args[1], args[2], args[3], args[4], args[5]);
}

// The kernel dates files by the real clock. A blob that was written on this simulated day must look new, or
// garbage collection could remove it before its row is committed.
int statx(int directory, const char *path, int flags, unsigned mask, struct statx *found) {
    int result = syscall(SYS_statx, directory, path, flags, mask, found, 0);
    if (result != 0) return result;
    struct timespec now;
    real_clock(CLOCK_REALTIME, &now);
    struct statx_timestamp *at = &found->stx_mtime;
    if (at->tv_sec <= now.tv_sec && at->tv_sec >= jump->last_day_real_s) at->tv_sec += jump->offset_s;
    return 0;
}
