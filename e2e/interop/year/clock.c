// Lets time pass for the programs that preload this library. The file in PASSED_SECONDS_FILE has a 64-bit number of seconds
// that only grows, and is added to both the wall clock and the monotonic clock. So timers fire, TLS and RocksDB see the new
// date, and no node takes the step for a wrong clock.
//
// The node's option --clock-offset moves only the time of its store. Debian's libfaketime cannot move the monotonic clock of
// a Rust program, since it leaves the deadlines of futexes as they are.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/futex.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

// The C library's function of this name.
#define REAL(name) ({ static _Atomic(typeof(&name)) real; real ? real : (real = dlsym(RTLD_NEXT, #name)); })

// Other libraries can read the time before this one is initialized.
static const _Atomic int64_t none;
static const _Atomic int64_t *passed = &none;

__attribute__((constructor)) static void map_file(void) {
    const char *path = getenv("PASSED_SECONDS_FILE");
    int file = path ? open(path, O_RDONLY) : -1;
    void *mapped = mmap(NULL, sizeof *passed, PROT_READ, MAP_SHARED, file, 0);
    if (mapped == MAP_FAILED) {
        perror("PASSED_SECONDS_FILE");
        abort();
    }
    close(file);
    passed = mapped;
}

int clock_gettime(clockid_t clock, struct timespec *now) {
    int result = REAL(clock_gettime)(clock, now);
    bool counts_work = clock < 0 || clock == CLOCK_PROCESS_CPUTIME_ID || clock == CLOCK_THREAD_CPUTIME_ID;
    if (result == 0 && !counts_work) now->tv_sec += *passed;
    return result;
}

int gettimeofday(struct timeval *now, void *zone) {
    int result = REAL(gettimeofday)(now, zone);
    now->tv_sec += *passed;
    return result;
}

time_t time(time_t *copy) {
    time_t now = REAL(time)(NULL) + *passed;
    if (copy) *copy = now;
    return now;
}

// Converts a deadline to real time, and returns whether it was shortened. Long waits end within two seconds, as a spurious
// wakeup, so that their callers notice the time that has passed meanwhile.
static bool convert(clockid_t clock, struct timespec *deadline) {
    struct timespec now;
    REAL(clock_gettime)(clock, &now);
    deadline->tv_sec -= *passed;
    if (deadline->tv_sec < now.tv_sec) *deadline = now;
    bool is_long = deadline->tv_sec > now.tv_sec + 1;
    if (is_long) deadline->tv_sec = now.tv_sec + 1;
    return is_long;
}

int pthread_cond_clockwait(pthread_cond_t *condition, pthread_mutex_t *mutex, clockid_t clock, const struct timespec *until) {
    struct timespec deadline = *until;
    bool is_shortened = convert(clock, &deadline);
    int result = REAL(pthread_cond_clockwait)(condition, mutex, clock, &deadline);
    return is_shortened && result == ETIMEDOUT ? 0 : result;
}

// RocksDB gives its condition variables the default clock.
int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *mutex, const struct timespec *until) {
    return pthread_cond_clockwait(condition, mutex, CLOCK_REALTIME, until);
}

// Rust waits with FUTEX_WAIT_BITSET, whose fourth argument is a deadline on the monotonic clock.
long syscall(long number, ...) {
    long arguments[6];
    va_list list;
    va_start(list, number);
    for (int index = 0; index < 6; index++) arguments[index] = va_arg(list, long);
    va_end(list);

    struct timespec deadline;
    bool is_shortened = false;
    if (number == SYS_futex && (int)arguments[1] == FUTEX_WAIT_BITSET_PRIVATE && arguments[3]) {
        deadline = *(const struct timespec *)arguments[3];
        is_shortened = convert(CLOCK_MONOTONIC, &deadline);
        arguments[3] = (long)&deadline;
    }
    long result = REAL(syscall)(number, arguments[0], arguments[1], arguments[2], arguments[3], arguments[4], arguments[5]);
    if (is_shortened && result < 0 && errno == ETIMEDOUT) errno = EINTR;
    return result;
}
