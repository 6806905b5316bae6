// The only program of the recorded image. A cluster backup includes the image, and with busybox
// that would take a megabyte.
//
//   files                   waits for SIGTERM
//   files read PATH...      prints files
//   files write PATH TEXT   writes a line durably
//   files copy FROM TO      copies a file durably
//   files serve             responds to every request on port 80 with "served"

#include <fcntl.h>
#include <netinet/in.h>
#include <signal.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/socket.h>
#include <unistd.h>

static void stop(int number) { _exit(0); }

static int serve(void) {
  static const char response[] =
      "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 6\r\n\r\nserved";
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(80)};
  int listener = socket(AF_INET, SOCK_STREAM, 0);
  if (bind(listener, (struct sockaddr *)&address, sizeof address) < 0) return 1;
  if (listen(listener, 16) < 0) return 1;
  for (;;) {
    char request[4096];
    int client = accept(listener, NULL, NULL);
    if (read(client, request, sizeof request) > 0) {
      send(client, response, strlen(response), MSG_NOSIGNAL);
    }
    close(client);
  }
}

int main(int argc, char **argv) {
  signal(SIGTERM, stop);
  if (argc == 1) {
    for (;;) pause();
  }
  if (strcmp(argv[1], "serve") == 0) return serve();
  if (argc == 4 && strcmp(argv[1], "write") == 0) {
    int file = open(argv[2], O_WRONLY | O_CREAT | O_TRUNC | O_SYNC, 0644);
    return write(file, argv[3], strlen(argv[3])) < 0 || write(file, "\n", 1) < 0;
  }
  if (argc == 4 && strcmp(argv[1], "copy") == 0) {
    int file = open(argv[3], O_WRONLY | O_CREAT | O_TRUNC | O_SYNC, 0644);
    return sendfile(file, open(argv[2], O_RDONLY), NULL, 4096) < 0;
  }
  for (int i = 2; i < argc; i++) {
    if (sendfile(STDOUT_FILENO, open(argv[i], O_RDONLY), NULL, 4096) < 0) return 1;
  }
  return 0;
}
