// Replaces the system's resolver in a program that has this library in LD_PRELOAD. The name SECONDS.test is found after
// that many seconds. It has the addresses 127.0.0.2 and 127.0.0.1.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

int getaddrinfo(const char *name, const char *port, const struct addrinfo *hints, struct addrinfo **found) {
  __typeof__(getaddrinfo) *original = dlsym(RTLD_NEXT, "getaddrinfo");
  if (!name || !strstr(name, ".test")) return original(name, port, hints, found);
  fprintf(stderr, "looking up %s\n", name);
  for (unsigned left = atoi(name); left > 0;) left = sleep(left);
  int error = original("127.0.0.2", port, hints, found);
  return error ? error : original("127.0.0.1", port, hints, &(*found)->ai_next);
}
