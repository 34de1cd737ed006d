// For LD_PRELOAD: lets one process see another machine.

#include <errno.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

// The wall clock is one second ahead for each byte of the file SLEPT. The monotonic clock stays, as in a sleep.
int clock_gettime(clockid_t clock, struct timespec *time) {
  int result = syscall(SYS_clock_gettime, clock, time);
  const char *path = clock == CLOCK_REALTIME ? getenv("SLEPT") : NULL;
  struct stat file;
  if (path && stat(path, &file) == 0) time->tv_sec += file.st_size;
  return result;
}

// With NO_IPV6, the kernel has no IPv6.
int socket(int domain, int type, int protocol) {
  if (domain == AF_INET6 && getenv("NO_IPV6")) {
    errno = EAFNOSUPPORT;
    return -1;
  }
  return syscall(SYS_socket, domain, type, protocol);
}
