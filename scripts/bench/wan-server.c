/*
 * The HTTP/1.1 server of `npm run bench -- wan`: `server PORT` responds to `GET /N` with N bytes.
 */
#include <err.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { BLOCK = 64 * 1024 };

static void serve(int fd) {
  static char zeros[BLOCK], line[4096];
  FILE *requests = fdopen(fd, "r");
  long left = 0;
  while (fgets(line, sizeof line, requests)) {
    sscanf(line, "GET /%ld", &left);
    if (line[0] != '\r') continue;
    write(fd, line, sprintf(line, "HTTP/1.1 200 OK\r\nContent-Length: %ld\r\n\r\n", left));
    for (long sent; left > 0; left -= sent) {
      if ((sent = write(fd, zeros, left < BLOCK ? left : BLOCK)) <= 0) return;
    }
  }
}

int main(int argc, char **argv) {
  if (argc != 2) errx(1, "usage: server PORT");
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(atoi(argv[1]))};
  int listener = socket(AF_INET, SOCK_STREAM, 0);
  setsockopt(listener, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
  if (bind(listener, (void *)&address, sizeof address) < 0) err(1, "bind");
  listen(listener, 512);
  signal(SIGCHLD, SIG_IGN);
  for (int fd; (fd = accept(listener, NULL, NULL)) >= 0; close(fd)) {
    if (fork() != 0) continue;
    serve(fd);
    return 0;
  }
  err(1, "accept");
}
