/*
 * Client and server for `npm run bench -- discovery`. They are native so that their cost is small.
 *
 *   load serve PORT THREADS
 *   load connect|exchange|stream PORT THREADS HOST SECONDS
 *
 * A request is 64 bytes, and starts with the first letter of its kind:
 *   connect   the server echoes it and closes the connection
 *   exchange  the server echoes it
 *   stream    the server sends until the client disconnects
 * A client prints one line of JSON. It exits with status 1 on any failure.
 */
#include <err.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum { REQUEST = 64, BLOCK = 128 * 1024, THREADS_MAX = 64, SAMPLES_MAX = 1 << 22 };

static struct addrinfo *address;
static int listener;
static char request[REQUEST];
static double deadline;
/* Connections, exchanges or bytes. */
static atomic_long count;
static atomic_long sampled;
static float samples[SAMPLES_MAX];

static double now(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec + time.tv_nsec / 1e9;
}

static int new_socket(void) {
  int fd = socket(AF_INET, SOCK_STREAM, 0);
  if (fd < 0) err(1, "socket");
  setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
  return fd;
}

static void *serve(void *unused) {
  char block[BLOCK] = {0};
  for (int fd; (fd = accept(listener, NULL, NULL)) >= 0; close(fd)) {
    while (recv(fd, block, REQUEST, MSG_WAITALL) == REQUEST) {
      while (block[0] == 's' && write(fd, block, BLOCK) > 0) {}
      if (write(fd, block, REQUEST) != REQUEST || block[0] == 'c') break;
    }
  }
  return unused;
}

static int dial(void) {
  int fd = new_socket();
  if (connect(fd, address->ai_addr, address->ai_addrlen) < 0) err(1, "connect");
  return fd;
}

static void exchange(int fd) {
  char response[REQUEST];
  if (write(fd, request, REQUEST) != REQUEST) err(1, "write");
  if (recv(fd, response, REQUEST, MSG_WAITALL) != REQUEST) err(1, "no response");
  if (memcmp(request, response, REQUEST) != 0) errx(1, "a wrong response");
}

static void record(double began) {
  long index = sampled++;
  if (index < SAMPLES_MAX) samples[index] = (now() - began) * 1e6;
  count++;
}

static void *run_connections(void *unused) {
  for (double began; (began = now()) < deadline; record(began)) {
    int fd = dial();
    exchange(fd);
    if (read(fd, &(char){0}, 1) != 0) err(1, "no end");
    close(fd);
  }
  return unused;
}

static void *run_exchanges(void *unused) {
  int fd = dial();
  for (double began; (began = now()) < deadline; record(began)) exchange(fd);
  return unused;
}

static void *run_stream(void *unused) {
  char block[BLOCK];
  int fd = dial();
  exchange(fd);
  for (long got; now() < deadline; count += got) {
    if ((got = read(fd, block, BLOCK)) <= 0) err(1, "the stream has ended");
  }
  return unused;
}

static void in_threads(int number, void *(*work)(void *)) {
  pthread_t threads[THREADS_MAX];
  if (number > THREADS_MAX) errx(1, "%d threads at the most", THREADS_MAX);
  for (int i = 0; i < number; i++) pthread_create(&threads[i], NULL, work, NULL);
  for (int i = 0; i < number; i++) pthread_join(threads[i], NULL);
}

static int ascending(const void *left, const void *right) {
  float a = *(const float *)left, b = *(const float *)right;
  return (a > b) - (a < b);
}

int main(int argc, char **argv) {
  int is_server = argc == 4 && strcmp(argv[1], "serve") == 0;
  if (!is_server && argc != 6) errx(1, "usage: load KIND PORT THREADS [HOST SECONDS]");
  signal(SIGPIPE, SIG_IGN);
  const char *host = is_server ? "0.0.0.0" : argv[4];
  struct addrinfo hints = {.ai_family = AF_INET, .ai_socktype = SOCK_STREAM};
  if (getaddrinfo(host, argv[2], &hints, &address) != 0) errx(1, "%s is not known", host);
  if (is_server) {
    listener = new_socket();
    if (bind(listener, address->ai_addr, address->ai_addrlen) < 0) err(1, "bind");
    listen(listener, 4096);
    in_threads(atoi(argv[3]), serve);
    errx(1, "cannot accept");
  }
  char kind = request[0] = argv[1][0];
  double began = now();
  deadline = began + atoi(argv[5]);
  alarm(atoi(argv[5]) + 10);
  in_threads(atoi(argv[3]), kind == 'c' ? run_connections : kind == 'e' ? run_exchanges : run_stream);
  double seconds = now() - began;
  long kept = sampled < SAMPLES_MAX ? sampled : SAMPLES_MAX;
  qsort(samples, kept, sizeof *samples, ascending);
  printf("{\"count\":%ld,\"seconds\":%f,\"p50Us\":%f,\"p99Us\":%f}\n", count, seconds,
         samples[kept / 2], samples[kept * 99 / 100]);
}
