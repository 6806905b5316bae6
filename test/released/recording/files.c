// The only program of the recorded image. A cluster backup includes the image, and with busybox
// that would take a megabyte.
//
//   files                   waits for SIGTERM
//   files read PATH...      prints files
//   files write PATH TEXT   writes a line durably

#include <fcntl.h>
#include <signal.h>
#include <string.h>
#include <sys/sendfile.h>
#include <unistd.h>

static void stop(int number) { _exit(0); }

int main(int argc, char **argv) {
  if (argc == 1) {
    signal(SIGTERM, stop);
    for (;;) pause();
  }
  if (argc == 4 && strcmp(argv[1], "write") == 0) {
    int file = open(argv[2], O_WRONLY | O_CREAT | O_TRUNC | O_SYNC, 0644);
    return write(file, argv[3], strlen(argv[3])) < 0 || write(file, "\n", 1) < 0;
  }
  for (int i = 2; i < argc; i++) {
    if (sendfile(STDOUT_FILENO, open(argv[i], O_RDONLY), NULL, 4096) < 0) return 1;
  }
  return 0;
}
