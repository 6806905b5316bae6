// Usage: launcher COMMAND [ARGUMENT...]
//
// Replaces arguments and variables with values that the engine must not see, sets the umask, and
// runs the command.

#include "command.h"

struct settings {
  // Negative to keep that of the engine.
  int32_t umask;
  // Pairs of a text and its replacement, then an empty string.
  char table[];
};

static const char *next_string(const char *text) {
  return text + length_of(text) + 1;
}

static const char *find_replacement(const char *text) {
  const struct settings *settings = appended_data();
  for (const char *key = settings->table; *key != '\0'; key = next_string(next_string(key))) {
    const char *rest = after_prefix(text, key);
    if (rest != NULL && *rest == '\0') return next_string(key);
  }
  return text;
}

static void replace_all(char **texts) {
  for (; *texts != NULL; texts++) *texts = (char *)find_replacement(*texts);
}

static int run(char **argv, char **environment) {
  const struct settings *settings = appended_data();
  if (settings->umask >= 0) SYSCALL(SYS_UMASK, settings->umask);
  char **command = argv + 1;
  replace_all(command);
  replace_all(environment);
  struct search search;
  begin_search(&search, command[0] != NULL ? command[0] : "", environment);
  for (const char *file = next_file(&search); file != NULL; file = next_file(&search))
    SYSCALL(SYS_EXECVE, file, command, environment);
  // The command's name may hold a secret by now.
  print_error("skein: the command is not an executable file in the container\n");
  return 127;
}
