// Declares `skein exec`, `run`, `once`, `cp` and `port-forward`.

import type { Command } from "commander";
import { clientAction } from "../command-action.ts";
import { addManifestFlags, collect, noRegistryAuthFlag, stringList, yesFlag } from "./arguments.ts";

const load = {
  cp: () => import("../commands/tasks/cp.ts"),
  exec: () => import("../commands/tasks/exec.ts"),
  portForward: () => import("../commands/tasks/port-forward.ts"),
  once: () => import("../commands/tasks/once.ts"),
  run: () => import("../commands/tasks/run.ts"),
};

export function addExecCommands(program: Command): void {
  // Everything after the service belongs to the command, even if it looks like a flag.
  program.enablePositionalOptions();
  clientAction(
    program
      .command("exec")
      .description("run a command in a service's container, on any node")
      .passThroughOptions()
      .argument("<SERVICE[/TASK]>", "its first running task, or web.3, web/3, web/ID")
      .argument("<COMMAND...>")
      .option("-i, --interactive", "forward standard input")
      .option("-t, --tty", "allocate a TTY; on a terminal, -it is the default")
      .option("-T, --no-terminal", "allocate no TTY, and forward piped input")
      .option("-e, --env <NAME[=VALUE]>", "set an environment variable; repeatable", collect)
      .option("-w, --workdir <DIR>", "the working directory")
      .option("-u, --user <USER[:GROUP]>", "the user to run it as")
      .option("-c, --container <NAME>", "which container of the task")
      .hook("preAction", parseFlagsAfterService),
    async (session, [name, command], options) =>
      (await load.exec()).exec(session, String(name), stringList(command), options),
  );
  clientAction(
    program
      .command("run")
      .description("run an image once, attached or with -d in the background")
      .passThroughOptions()
      .argument("<IMAGE>")
      .argument("[COMMAND...]", "everything after the image, even if it looks like a flag")
      .option("-d, --detach", "print its name once it runs")
      .option("--rm", "remove it when it exits, even if this client disconnects")
      .option("-i, --interactive", "forward standard input")
      .option("-t, --tty", "allocate a TTY")
      .option(...noRegistryAuthFlag)
      .option("--name <NAME>", "the service name; default: derived from the image")
      .option("-e, --env <NAME[=VALUE]>", "set an environment variable; repeatable", collect)
      .option("--env-file <FILE>", "variables from a file", collect)
      .option("-v, --volume <VOLUME:PATH>", "mount a volume or a host folder", collect)
      .option("-p, --publish <PORT:PORT>", "publish a port on every node", collect)
      .option("--network <NAME>", "a network to join, such as shop_back; or host, or none", collect)
      .option("-w, --workdir <DIR>", "the working directory")
      .option("-u, --user <USER[:GROUP]>", "the user to run it as")
      .option("--entrypoint <PROGRAM>", "override the image's entrypoint")
      .option("--cpus <N>", "CPU reservation and limit")
      .option("-m, --memory <SIZE>", "memory reservation and limit, such as 256m")
      .option("--constraint <RULE>", "a placement constraint, such as node.hostname==n1", collect)
      .option("--restart <POLICY>", "no, on-failure[:N], always or unless-stopped", "no"),
    async (session, [image, command], options) =>
      (await load.run()).run(session, String(image), stringList(command), options),
  );
  addOnce(program);
}

function addOnce(program: Command): void {
  clientAction(
    addManifestFlags(program.command("once"))
      .summary("run a service of the Compose file once, or a command in it")
      .description(
        "run a command in a new container of a service of the Compose file, as Compose's run does",
      )
      .passThroughOptions()
      .argument("<SERVICE>", "deployed or not, and of any profile")
      .argument("[COMMAND...]", "default: the service's own")
      .option("-d, --detach", "print its name once it runs; it is kept for its logs")
      .option("--rm", "remove it when it exits, even with -d")
      .option("-t, --tty", "allocate a TTY; the default on a terminal")
      .option("-T, --no-terminal", "allocate no TTY")
      .option("--no-stdin", "do not forward standard input")
      .option("--no-deps", "do not start or wait for its dependencies")
      .option("--build", "build its image even if it exists")
      .option(...noRegistryAuthFlag)
      .option(...yesFlag)
      .option("--name <NAME>", "default: derived from the service name")
      .option("-e, --env <NAME[=VALUE]>", "set an environment variable; repeatable", collect)
      .option("-v, --volume <SOURCE:PATH>", "an additional mount, written as in the file", collect)
      .option("-w, --workdir <DIR>", "the working directory")
      .option("-u, --user <USER[:GROUP]>", "the user to run it as")
      .option("--entrypoint <PROGRAM>", "override the service's entrypoint"),
    async (session, [name, command], options) =>
      (await load.once()).once(session, String(name), stringList(command), options),
  );
}

export function addCopyAndForwardCommands(program: Command): void {
  clientAction(
    program
      .command("cp")
      .summary("copy files to or from a container, on any node")
      .description("copy files to or from a running or exited container, like docker cp")
      .argument("<FROM>", "SERVICE:PATH, web.2:PATH, a local path, or - for a tar archive")
      .argument("<TO>", "the same; one of the two is in a container")
      .option("-a, --archive", "keep owners; by default root owns uploads and you own downloads")
      .option("-L, --follow-link", "if FROM is a link, copy its target")
      .option("--all", "copy to every running task of the service, not only the first")
      .option("-c, --container <NAME>", "which container of the task")
      .option("--here", "only the project in this folder")
      .option("-q, --quiet", "do not print what was copied"),
    async (session, [from, to], options) =>
      (await load.cp()).cp(session, String(from), String(to), options),
  );
  clientAction(
    program
      .command("port-forward")
      .description("forward local ports to a task, published or not")
      .argument("<SERVICE[/TASK]>", "its first running task, or web.3; then its replacement")
      .argument("<PORT...>", "8080:80 is LOCAL:REMOTE; 80 is both; :80 picks a free local port")
      .option("--address <ADDR>", "comma-separated listen addresses; default: localhost"),
    async (session, [name, ports], options) =>
      (await load.portForward()).portForward(session, String(name), stringList(ports), options),
  );
}

/**
 * Parses flags after the service, as in `exec web -it -- sh`. No program name starts with a dash.
 */
function parseFlagsAfterService(exec: Command): void {
  const { operands, unknown } = exec.parseOptions([...stringList(exec.processedArgs[1])]);
  if (unknown.length > 0)
    exec.error(
      `error: unknown option '${unknown[0]}'\n(remove it, or put it after the command to run)`,
    );
  if (operands.length === 0)
    exec.error("error: missing required argument 'COMMAND'\n(add the command to run, such as sh)");
  exec.processedArgs[1] = operands;
}
