/* Keeps a journal of everything a program does to the files below one folder, so that a power cut
 * can be played on it: see benchmarks/src/powerloss. Loaded with LD_PRELOAD; Linux and glibc only.
 *
 * POWERLOSS_ROOT     the folder, an absolute path without links in it
 * POWERLOSS_JOURNAL  the journal, outside of the folder; appended to
 * POWERLOSS_BOOT_ID  a file that is opened in place of the kernel's boot id
 *
 * A change is made and written down under one lock, so that the journal has the changes in their
 * order. A sync is made without the lock and then written down with the length that the journal
 * had before it began: it covers the changes before that point and no others. A change that was
 * made and not written down when the process was killed counts as lost, which a power cut may do.
 * sync_file_range is not here: it makes nothing durable.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

/* One record: this head, then the first text, then the second text or the bytes. Read by
 * benchmarks/src/powerloss/journal.rs. */
enum op { CREATE = 1, WRITE, LENGTH, MKDIR, REMOVE, RENAME, LINK, SYNC_FILE, SYNC_DIR, MODE };
struct head {
  uint32_t magic, op, mode, first_bytes;
  uint64_t file, at, second_bytes;
};
#define MAGIC 0x4c57504b

#define EXPORT __attribute__((visibility("default")))

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static int journal = -1;
static char root[PATH_MAX];
static size_t root_bytes;
static const char *boot_id;

static void give_up(const char *what) {
  dprintf(2, "power loss shim: %s\n", what);
  abort();
}

__attribute__((constructor)) static void begin(void) {
  const char *folder = getenv("POWERLOSS_ROOT"), *file = getenv("POWERLOSS_JOURNAL");
  boot_id = getenv("POWERLOSS_BOOT_ID");
  if (!folder || !file) return;
  root_bytes = strlen(folder);
  if (root_bytes >= sizeof root) give_up("POWERLOSS_ROOT is too long");
  memcpy(root, folder, root_bytes + 1);
  journal = syscall(SYS_openat, AT_FDCWD, file, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
  if (journal < 0) give_up("the journal cannot be opened");
}

static int inside(const char *path) {
  return journal >= 0 && !strncmp(path, root, root_bytes) &&
         (path[root_bytes] == '/' || path[root_bytes] == 0);
}

/* Where a descriptor points to; empty when it has no path. */
static void path_of(int fd, char *out) {
  char link[64];
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  ssize_t length = syscall(SYS_readlinkat, AT_FDCWD, link, out, PATH_MAX - 1);
  out[length < 0 ? 0 : length] = 0;
}

/* The absolute path of PATH as seen from the folder AT. */
static void absolute(int at, const char *path, char *out) {
  char base[PATH_MAX];
  if (path[0] == '/') {
    snprintf(out, PATH_MAX, "%s", path);
    return;
  }
  if (at == AT_FDCWD) {
    if (!getcwd(base, sizeof base)) base[0] = 0;
  } else {
    path_of(at, base);
  }
  if (snprintf(out, PATH_MAX, "%s/%s", base, path) >= PATH_MAX) out[0] = 0;
}

static void append(struct head head, const char *first, const void *second) {
  head.magic = MAGIC;
  head.first_bytes = first ? strlen(first) : 0;
  struct iovec parts[3] = {{&head, sizeof head},
                           {(void *)first, head.first_bytes},
                           {(void *)second, head.second_bytes}};
  ssize_t whole = sizeof head + head.first_bytes + head.second_bytes;
  if (syscall(SYS_writev, journal, parts, 3) != whole) give_up("the journal cannot be written");
}

static uint64_t journal_length(void) {
  struct stat now;
  if (fstat(journal, &now)) give_up("the journal cannot be read");
  return now.st_size;
}

/* Files below the root that somebody opened for writing, by inode. Never taken out: a number that
 * is used again is told anew by CREATE. */
#define SLOTS (1u << 18)
static uint64_t known[SLOTS];
static dev_t device;

static void remember(const struct stat *it) {
  device = it->st_dev;
  for (uint64_t i = it->st_ino * 0x9e3779b97f4a7c15u;; i++) {
    uint64_t *slot = &known[i % SLOTS];
    if (*slot == it->st_ino) return;
    if (!*slot) {
      *slot = it->st_ino;
      return;
    }
  }
}

/* The inode of a descriptor if it is one of these files, else 0. */
static uint64_t file_of(int fd) {
  struct stat it;
  int before = errno;
  uint64_t found = 0;
  if (journal >= 0 && fd != journal && !fstat(fd, &it) && S_ISREG(it.st_mode) && it.st_dev == device) {
    for (uint64_t i = it.st_ino * 0x9e3779b97f4a7c15u;; i++) {
      uint64_t slot = known[i % SLOTS];
      if (slot == it.st_ino) found = slot;
      if (!slot || found) break;
    }
  }
  errno = before;
  return found;
}

/* --- opening --- */

static int open_file(int at, const char *path, int flags, mode_t mode) {
  if (boot_id && !strcmp(path, "/proc/sys/kernel/random/boot_id")) path = boot_id;
  char name[PATH_MAX];
  int changes = (flags & (O_CREAT | O_TRUNC)) || (flags & O_ACCMODE) != O_RDONLY;
  name[0] = 0;
  if (journal >= 0 && changes) absolute(at, path, name);
  if (!inside(name)) return syscall(SYS_openat, at, path, flags, mode);
  if ((flags & O_TMPFILE) == O_TMPFILE) give_up("O_TMPFILE is not modelled");
  struct stat it;
  pthread_mutex_lock(&lock);
  int existed = !fstatat(at, path, &it, 0);
  int fd = syscall(SYS_openat, at, path, flags, mode);
  int before = errno;
  if (fd >= 0 && !fstat(fd, &it) && S_ISREG(it.st_mode)) {
    remember(&it);
    struct head head = {.op = existed ? LENGTH : CREATE, .file = it.st_ino, .mode = it.st_mode & 07777};
    if (!existed) append(head, name, nullptr);
    else if (flags & O_TRUNC) append(head, nullptr, nullptr);
  }
  errno = before;
  pthread_mutex_unlock(&lock);
  return fd;
}

#define MODE_ARGUMENT                                  \
  mode_t mode = 0;                                     \
  if (flags & O_CREAT) {                              \
    va_list list;                                      \
    va_start(list, flags);                             \
    mode = va_arg(list, mode_t);                       \
    va_end(list);                                      \
  }

EXPORT int open(const char *path, int flags, ...) { MODE_ARGUMENT return open_file(AT_FDCWD, path, flags, mode); }
EXPORT int open64(const char *path, int flags, ...) { MODE_ARGUMENT return open_file(AT_FDCWD, path, flags, mode); }
EXPORT int openat(int at, const char *path, int flags, ...) { MODE_ARGUMENT return open_file(at, path, flags, mode); }
EXPORT int openat64(int at, const char *path, int flags, ...) { MODE_ARGUMENT return open_file(at, path, flags, mode); }
EXPORT int creat(const char *path, mode_t mode) { return open_file(AT_FDCWD, path, O_CREAT | O_WRONLY | O_TRUNC, mode); }
EXPORT int creat64(const char *path, mode_t mode) { return creat(path, mode); }

/* --- content --- */

/* Writes down what a write of DONE bytes changed. OFFSET -1 means the descriptor's position. */
static void wrote(int fd, uint64_t file, const struct iovec *parts, ssize_t done, off_t offset) {
  int before = errno;
  if (offset < 0) offset = syscall(SYS_lseek, fd, 0, SEEK_CUR) - done;
  for (; done > 0; parts++) {
    ssize_t length = (ssize_t)parts->iov_len < done ? (ssize_t)parts->iov_len : done;
    struct head head = {.op = WRITE, .file = file, .at = offset, .second_bytes = length};
    if (length) append(head, nullptr, parts->iov_base);
    offset += length;
    done -= length;
  }
  errno = before;
}

#define CHANGE(fd, call, parts, offset)             \
  uint64_t file = file_of(fd);                      \
  if (!file) return call;                           \
  pthread_mutex_lock(&lock);                        \
  ssize_t done = call;                              \
  if (done > 0) wrote(fd, file, parts, done, offset); \
  pthread_mutex_unlock(&lock);                      \
  return done;

EXPORT ssize_t write(int fd, const void *bytes, size_t count) {
  struct iovec part = {(void *)bytes, count};
  CHANGE(fd, syscall(SYS_write, fd, bytes, count), &part, -1)
}
EXPORT ssize_t pwrite(int fd, const void *bytes, size_t count, off_t at) {
  struct iovec part = {(void *)bytes, count};
  CHANGE(fd, syscall(SYS_pwrite64, fd, bytes, count, at), &part, at)
}
EXPORT ssize_t pwrite64(int fd, const void *bytes, size_t count, off64_t at) { return pwrite(fd, bytes, count, at); }
EXPORT ssize_t writev(int fd, const struct iovec *parts, int count) {
  CHANGE(fd, syscall(SYS_writev, fd, parts, count), parts, -1)
}
EXPORT ssize_t pwritev(int fd, const struct iovec *parts, int count, off_t at) {
  CHANGE(fd, syscall(SYS_pwritev, fd, parts, count, at, 0), parts, at)
}
EXPORT ssize_t pwritev64(int fd, const struct iovec *parts, int count, off64_t at) { return pwritev(fd, parts, count, at); }

/* Writes down the length that a file has now. */
static int set_length(int fd, uint64_t file, int outcome) {
  struct stat it;
  int before = errno;
  if (!fstat(fd, &it)) append((struct head){.op = LENGTH, .file = file, .at = it.st_size}, nullptr, nullptr);
  errno = before;
  return outcome;
}

EXPORT int ftruncate(int fd, off_t length) {
  uint64_t file = file_of(fd);
  if (!file) return syscall(SYS_ftruncate, fd, length);
  pthread_mutex_lock(&lock);
  int outcome = set_length(fd, file, syscall(SYS_ftruncate, fd, length));
  pthread_mutex_unlock(&lock);
  return outcome;
}
EXPORT int ftruncate64(int fd, off64_t length) { return ftruncate(fd, length); }
EXPORT int fallocate(int fd, int how, off_t at, off_t length) {
  uint64_t file = file_of(fd);
  if (!file) return syscall(SYS_fallocate, fd, how, at, length);
  if (how & ~FALLOC_FL_KEEP_SIZE) give_up("fallocate that changes content is not modelled");
  pthread_mutex_lock(&lock);
  int outcome = set_length(fd, file, syscall(SYS_fallocate, fd, how, at, length));
  pthread_mutex_unlock(&lock);
  return outcome;
}
EXPORT int fallocate64(int fd, int how, off64_t at, off64_t length) { return fallocate(fd, how, at, length); }
EXPORT int posix_fallocate(int fd, off_t at, off_t length) { return fallocate(fd, 0, at, length) ? errno : 0; }
EXPORT int posix_fallocate64(int fd, off64_t at, off64_t length) { return posix_fallocate(fd, at, length); }

/* Programs fall back to plain writes when these say that they cannot. */
EXPORT ssize_t copy_file_range(int in, off64_t *from, int out, off64_t *to, size_t count, unsigned flags) {
  if (!file_of(out)) return syscall(SYS_copy_file_range, in, from, out, to, count, flags);
  errno = EINVAL;
  return -1;
}
EXPORT ssize_t sendfile(int out, int in, off_t *from, size_t count) {
  if (!file_of(out)) return syscall(SYS_sendfile, out, in, from, count);
  errno = EINVAL;
  return -1;
}
EXPORT ssize_t sendfile64(int out, int in, off64_t *from, size_t count) { return sendfile(out, in, from, count); }
EXPORT void *mmap(void *at, size_t length, int protection, int flags, int fd, off_t offset) {
  if (fd >= 0 && (protection & PROT_WRITE) && (flags & MAP_SHARED) && file_of(fd))
    give_up("writing through a shared mapping is not modelled");
  return (void *)syscall(SYS_mmap, at, length, protection, flags, fd, offset);
}
EXPORT void *mmap64(void *at, size_t length, int protection, int flags, int fd, off64_t offset) {
  return mmap(at, length, protection, flags, fd, offset);
}

/* --- names --- */

/* Makes a change of names and writes it down when it succeeded. */
#define NAMES(call, what, first_at, first, second_at, second)          \
  char one[PATH_MAX], two[PATH_MAX];                                   \
  one[0] = two[0] = 0;                                                 \
  if (journal >= 0) absolute(first_at, first, one);                    \
  if (journal >= 0 && second[0]) absolute(second_at, second, two);     \
  if (!inside(one) && !inside(two)) return call;                       \
  pthread_mutex_lock(&lock);                                           \
  int outcome = call, before = errno;                                  \
  struct head record = what;                                           \
  record.second_bytes = strlen(two);                                   \
  if (!outcome) append(record, one, two);                              \
  errno = before;                                                      \
  pthread_mutex_unlock(&lock);                                         \
  return outcome;

/* In place of the second name. */
#define NONE ""

EXPORT int mkdirat(int at, const char *path, mode_t mode) {
  NAMES(syscall(SYS_mkdirat, at, path, mode), ((struct head){.op = MKDIR, .mode = mode & 07777}), at, path, 0, NONE)
}
EXPORT int mkdir(const char *path, mode_t mode) { return mkdirat(AT_FDCWD, path, mode); }
EXPORT int unlinkat(int at, const char *path, int flags) {
  NAMES(syscall(SYS_unlinkat, at, path, flags), ((struct head){.op = REMOVE}), at, path, 0, NONE)
}
EXPORT int unlink(const char *path) { return unlinkat(AT_FDCWD, path, 0); }
EXPORT int rmdir(const char *path) { return unlinkat(AT_FDCWD, path, AT_REMOVEDIR); }
EXPORT int renameat2(int from_at, const char *from, int to_at, const char *to, unsigned flags) {
  if (flags & RENAME_EXCHANGE) give_up("exchanging names is not modelled");
  NAMES(syscall(SYS_renameat2, from_at, from, to_at, to, flags), ((struct head){.op = RENAME}), from_at, from, to_at, to)
}
EXPORT int renameat(int from_at, const char *from, int to_at, const char *to) { return renameat2(from_at, from, to_at, to, 0); }
EXPORT int rename(const char *from, const char *to) { return renameat2(AT_FDCWD, from, AT_FDCWD, to, 0); }
EXPORT int linkat(int from_at, const char *from, int to_at, const char *to, int flags) {
  NAMES(syscall(SYS_linkat, from_at, from, to_at, to, flags), ((struct head){.op = LINK}), from_at, from, to_at, to)
}
EXPORT int link(const char *from, const char *to) { return linkat(AT_FDCWD, from, AT_FDCWD, to, 0); }
EXPORT int fchmodat(int at, const char *path, mode_t mode, int flags) {
  if (flags) give_up("fchmodat with flags is not modelled");
  NAMES(syscall(SYS_fchmodat, at, path, mode), ((struct head){.op = MODE, .mode = mode & 07777}), at, path, 0, NONE)
}
EXPORT int chmod(const char *path, mode_t mode) { return fchmodat(AT_FDCWD, path, mode, 0); }
EXPORT int fchmod(int fd, mode_t mode) {
  char path[PATH_MAX];
  int outcome = syscall(SYS_fchmod, fd, mode);
  if (journal < 0 || outcome) return outcome;
  path_of(fd, path);
  if (!inside(path)) return outcome;
  pthread_mutex_lock(&lock);
  append((struct head){.op = MODE, .mode = mode & 07777}, path, nullptr);
  pthread_mutex_unlock(&lock);
  return outcome;
}

/* --- syncs --- */

static int synced(int fd, long call) {
  struct stat it;
  char path[PATH_MAX];
  if (journal < 0 || fstat(fd, &it)) return syscall(call, fd);
  uint64_t before_it = journal_length();
  int outcome = syscall(call, fd), before = errno;
  path_of(fd, path);
  if (!outcome && inside(path) && S_ISDIR(it.st_mode))
    append((struct head){.op = SYNC_DIR, .at = before_it}, path, nullptr);
  else if (!outcome && S_ISREG(it.st_mode) && inside(path))
    append((struct head){.op = SYNC_FILE, .file = it.st_ino, .at = before_it}, nullptr, nullptr);
  errno = before;
  return outcome;
}

EXPORT int fsync(int fd) { return synced(fd, SYS_fsync); }
EXPORT int fdatasync(int fd) { return synced(fd, SYS_fdatasync); }
