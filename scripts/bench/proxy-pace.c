/*
 * An open-loop HTTP load generator for `npm run bench -- proxy`, with keep-alive to 127.0.0.1.
 *
 *   pace PORT REQUEST BODY_BYTES PER_SECOND SECONDS
 *
 * Prints p50 and p99 in milliseconds. Latency counts from when a request was due, even if no
 * connection was free. This avoids the coordinated omission of wrk and h2load.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <err.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <time.h>
#include <unistd.h>

enum { CONNECTIONS = 64, TIMEOUT_SECONDS = 10 };

struct connection {
  int fd;
  long request;
  /* Response bytes still to read; 0 until its head has arrived. */
  long left;
};

static double now(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec + time.tv_nsec / 1e9;
}

static int ascending(const void *a, const void *b) {
  double left = *(const double *)a, right = *(const double *)b;
  return (left > right) - (left < right);
}

static void ask(struct connection *c, const char *request) {
  if (write(c->fd, request, strlen(request)) < 0) err(1, "write");
}

/* Whether the response is complete. */
static int receive(struct connection *c, long body_bytes) {
  static char bytes[65536];
  long count = read(c->fd, bytes, sizeof bytes);
  if (count <= 0) errx(1, "a connection has ended");
  if (c->left == 0) {
    char *blank = memmem(bytes, count, "\r\n\r\n", 4);
    if (!blank || memcmp(bytes, "HTTP/1.1 200", 12)) errx(1, "an response is no 200");
    c->left = blank + 4 - bytes + body_bytes;
  }
  return (c->left -= count) == 0;
}

int main(int argc, char **argv) {
  if (argc != 6) errx(2, "usage: pace PORT REQUEST BODY_BYTES PER_SECOND SECONDS");
  struct sockaddr_in to = {AF_INET, htons(atoi(argv[1])), {htonl(INADDR_LOOPBACK)}};
  const char *request = argv[2];
  double rate = atof(argv[4]);
  long body_bytes = atol(argv[3]), total = rate * atof(argv[5]), sent = 0, responseed = 0;
  double *took = calloc(total, sizeof *took);
  if (!took) err(1, "calloc");

  static struct connection all[CONNECTIONS], *idle[CONNECTIONS];
  int idle_count = 0, epoll = epoll_create1(0);
  for (struct connection *c = all; c < all + CONNECTIONS; c++) {
    c->fd = socket(AF_INET, SOCK_STREAM, 0);
    if (connect(c->fd, (struct sockaddr *)&to, sizeof to)) err(1, "connect");
    ask(c, request);
    while (!receive(c, body_bytes)) continue;
    epoll_ctl(epoll, EPOLL_CTL_ADD, c->fd, &(struct epoll_event){EPOLLIN, {.ptr = c}});
    idle[idle_count++] = c;
  }

  for (double start = now(); responseed < total;) {
    for (long due = (now() - start) * rate; sent <= due && sent < total && idle_count > 0;) {
      struct connection *c = idle[--idle_count];
      c->request = sent++;
      ask(c, request);
    }
    int may_send = sent < total && idle_count > 0;
    struct timespec pause = {may_send ? 0 : TIMEOUT_SECONDS, 50000};
    if (!ppoll(&(struct pollfd){epoll, POLLIN}, 1, &pause, NULL) && !may_send) errx(1, "no response");
    struct epoll_event events[CONNECTIONS];
    for (int i = 0, ready = epoll_wait(epoll, events, CONNECTIONS, 0); i < ready; i++) {
      struct connection *c = events[i].data.ptr;
      if (!receive(c, body_bytes)) continue;
      took[responseed++] = now() - start - c->request / rate;
      idle[idle_count++] = c;
    }
  }
  qsort(took, total, sizeof *took, ascending);
  printf("%f %f\n", took[total / 2] * 1e3, took[total * 99 / 100] * 1e3);
}
