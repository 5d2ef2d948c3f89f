/*
 * A preloaded library that makes file I/O fail. Its rules are in a memory-mapped file that
 * io-faults.ts writes, so a change applies to all threads and processes immediately.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

enum { READ = 1, WRITE, SYNC, GROW };
enum { RULE_COUNT = 32, BLOCK_BYTES = 4096, CURRENT_OFFSET = -1 };

static struct rule {
  volatile int64_t operation;
  int64_t matches, skip, times, start, end, device, inode, birth_ns, ends_on_truncate;
  int64_t duration_ms, first_failure_ms;
  char pattern[928];
} *rules;

#define REAL(name) ({ \
  static __typeof__(name) *next; \
  next ? next : (next = dlsym(RTLD_NEXT, #name)); \
})

__attribute__((constructor)) static void map_rules(void) {
  const char *file = getenv("IO_FAULT_RULES");
  int fd = file ? open(file, O_RDWR) : -1;
  if (fd < 0) return;
  void *memory = mmap(NULL, RULE_COUNT * sizeof *rules, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
  if (memory == MAP_FAILED) abort();
  rules = memory;
  close(fd);
}

static int selects(const struct rule *rule, int fd, const struct stat *file) {
  if (rule->inode) {
    if (rule->inode != file->st_ino || rule->device != file->st_dev) return 0;
    /* A new file may reuse the inode number of a deleted one. */
    struct statx more;
    if (statx(fd, "", AT_EMPTY_PATH, STATX_BTIME, &more) || !(more.stx_mask & STATX_BTIME)) return 1;
    return rule->birth_ns == more.stx_btime.tv_sec * 1000000000 + more.stx_btime.tv_nsec;
  }
  char descriptor[32], path[PATH_MAX];
  snprintf(descriptor, sizeof descriptor, "/proc/self/fd/%d", fd);
  ssize_t length = readlink(descriptor, path, sizeof path - 1);
  if (length < 0) return 0;
  path[length] = 0;
  return fnmatch(rule->pattern, path, 0) == 0;
}

static int64_t now_ms(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

/* Returns whether a rule makes the call fail, and if so sets errno. */
static int fails(int operation, int fd, int64_t start, int64_t size) {
  struct stat file = {0};
  for (struct rule *rule = rules; rules && rule < rules + RULE_COUNT; rule++) {
    int kind = rule->operation;
    if ((kind == GROW ? WRITE : kind) != operation) continue;
    if (!file.st_mode && (fstat(fd, &file) < 0 || !S_ISREG(file.st_mode))) return 0;
    if (!selects(rule, fd, &file)) continue;
    if (operation == WRITE && (fcntl(fd, F_GETFL) & O_APPEND)) start = file.st_size;
    if (start == CURRENT_OFFSET) start = lseek(fd, 0, SEEK_CUR);
    int64_t end = start + size;
    if (kind == READ && end > file.st_size) end = file.st_size;
    if (kind != SYNC && (end <= start || end <= rule->start || start >= rule->end)) continue;
    if (kind == GROW && (end - 1) / BLOCK_BYTES * BLOCK_BYTES < file.st_size) continue;
    if (rule->first_failure_ms && now_ms() - rule->first_failure_ms > rule->duration_ms) continue;
    int64_t turn = __atomic_fetch_add(&rule->matches, 1, __ATOMIC_SEQ_CST) - rule->skip;
    if (turn < 0 || turn >= rule->times) continue;
    if (!rule->first_failure_ms) rule->first_failure_ms = now_ms();
    errno = kind == GROW ? ENOSPC : EIO;
    return 1;
  }
  return 0;
}

static int64_t total(const struct iovec *parts, int count) {
  int64_t size = 0;
  while (count-- > 0) size += parts[count].iov_len;
  return size;
}

#define TRANSFERS(name, operation, Buffer, Count, size) \
  ssize_t name(int fd, Buffer data, Count count) { \
    return fails(operation, fd, CURRENT_OFFSET, size) ? -1 : REAL(name)(fd, data, count); \
  } \
  ssize_t p##name##64(int fd, Buffer data, Count count, off64_t start) { \
    return fails(operation, fd, start, size) ? -1 : REAL(p##name##64)(fd, data, count, start); \
  } \
  ssize_t p##name(int fd, Buffer data, Count count, off_t start) { \
    return p##name##64(fd, data, count, start); \
  }

TRANSFERS(read, READ, void *, size_t, count)
TRANSFERS(write, WRITE, const void *, size_t, count)
TRANSFERS(readv, READ, const struct iovec *, int, total(data, count))
TRANSFERS(writev, WRITE, const struct iovec *, int, total(data, count))

int fsync(int fd) { return fails(SYNC, fd, 0, 0) ? -1 : REAL(fsync)(fd); }
int fdatasync(int fd) { return fails(SYNC, fd, 0, 0) ? -1 : REAL(fdatasync)(fd); }

int ftruncate64(int fd, off64_t size) {
  struct stat file;
  for (struct rule *rule = rules; rules && rule < rules + RULE_COUNT; rule++) {
    if (!rule->operation || !rule->ends_on_truncate || size > rule->start) continue;
    if (fstat(fd, &file) == 0 && selects(rule, fd, &file)) rule->end = 0;
  }
  return REAL(ftruncate64)(fd, size);
}

static int copy_fails(int from, const off64_t *start, int to, int64_t size) {
  return fails(READ, from, start ? *start : CURRENT_OFFSET, size) ||
         fails(WRITE, to, CURRENT_OFFSET, size);
}

ssize_t sendfile64(int to, int from, off64_t *start, size_t size) {
  return copy_fails(from, start, to, size) ? -1 : REAL(sendfile64)(to, from, start, size);
}

/* libuv calls copy_file_range through syscall(). */
long syscall(long number, ...) {
  long a[6];
  va_list list;
  va_start(list, number);
  for (int index = 0; index < 6; index++) a[index] = va_arg(list, long);
  va_end(list);
  if (number == SYS_copy_file_range && copy_fails(a[0], (off64_t *)a[1], a[2], a[4])) return -1;
  return REAL(syscall)(number, a[0], a[1], a[2], a[3], a[4], a[5]);
}

/* A directory in which no file can grow has no free blocks. */
int statfs64(const char *path, struct statfs64 *disk) {
  int result = REAL(statfs64)(path, disk);
  char directory[PATH_MAX];
  snprintf(directory, sizeof directory, "%s/", path);
  for (struct rule *rule = rules; !result && rules && rule < rules + RULE_COUNT; rule++) {
    if (rule->operation != GROW || rule->matches < rule->skip) continue;
    if (fnmatch(rule->pattern, directory, 0) == 0) disk->f_bfree = disk->f_bavail = 0;
  }
  return result;
}
