// A web server on port 80 that responds with the wall-clock time, in ms, at which it began to listen.
// `/work` costs a millisecond of CPU and half a second of waiting; `/wait` two seconds of waiting.
#include <netinet/in.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

static double listening_since;

static double ms_of(clockid_t clock) {
  struct timespec now;
  clock_gettime(clock, &now);
  return now.tv_sec * 1e3 + now.tv_nsec / 1e6;
}

static void *serve(void *argument) {
  int client = (long)argument;
  char head[4096];
  while (read(client, head, sizeof head) > 0) {
    if (strncmp(head, "GET /work", 9) == 0) {
      double until = ms_of(CLOCK_THREAD_CPUTIME_ID) + 1;
      while (ms_of(CLOCK_THREAD_CPUTIME_ID) < until) continue;
      usleep(500000);
    }
    if (strncmp(head, "GET /wait", 9) == 0) sleep(2);
    int length = sprintf(head, "HTTP/1.1 200 OK\r\nContent-Length: 13\r\n\r\n%13.0f", listening_since);
    send(client, head, length, MSG_NOSIGNAL);
  }
  close(client);
  return NULL;
}

int main(void) {
  signal(SIGTERM, _exit);
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(80)};
  int server = socket(AF_INET, SOCK_STREAM, 0);
  if (bind(server, (void *)&address, sizeof address) || listen(server, 128)) return 1;
  listening_since = ms_of(CLOCK_REALTIME);
  dprintf(STDOUT_FILENO, "%.0f\n", listening_since);
  for (;;) {
    pthread_t thread;
    long client = accept(server, NULL, NULL);
    if (client >= 0 && pthread_create(&thread, NULL, serve, (void *)client) == 0) pthread_detach(thread);
  }
}
