import type { Command } from "commander";
import { client } from "../client-command.ts";
import { collect, files, noRegistryAuth, texts, yes } from "./arguments.ts";

const load = {
  cp: () => import("../commands/tasks/cp.ts"),
  exec: () => import("../commands/tasks/exec.ts"),
  portForward: () => import("../commands/tasks/port-forward.ts"),
  once: () => import("../commands/tasks/once.ts"),
  run: () => import("../commands/tasks/run.ts"),
};

/** What joins a terminal with a container. */
export function addRunning(program: Command): void {
  // What follows the service belongs to the command, also where it looks like a flag.
  program.enablePositionalOptions();
  client(
    program
      .command("exec")
      .description("run a command in a container of a service, wherever it runs")
      .passThroughOptions()
      .argument("<SERVICE[/TASK]>", "its first task that runs, or web.3, web/3, web/ID")
      .argument("<COMMAND...>")
      .option("-i, --interactive", "pass on what is typed or piped in here")
      .option("-t, --tty", "give it a terminal; at a terminal, -it is the default")
      .option("-T, --no-terminal", "give it none, and pass on what is piped in")
      .option("-e, --env <NAME[=VALUE]>", "set a variable; may be given several times", collect)
      .option("-w, --workdir <DIR>", "the folder to run it in")
      .option("-u, --user <USER[:GROUP]>", "the user to run it as")
      .option("-c, --container <NAME>", "which container of the task")
      .hook("preAction", takeFlagsBehindService),
    async (session, [name, command], options) =>
      (await load.exec()).exec(session, String(name), texts(command), options),
  );
  client(
    program
      .command("run")
      .description("run an image once, with this terminal; with -d in the background")
      .passThroughOptions()
      .argument("<IMAGE>")
      .argument("[COMMAND...]", "all that follows the image, also what looks like a flag")
      .option("-d, --detach", "print its name once it runs")
      .option("--rm", "remove it after it has ended, whether this client is there or not")
      .option("-i, --interactive", "pass on what is typed or piped in here")
      .option("-t, --tty", "give it a terminal")
      .option(...noRegistryAuth)
      .option("--name <NAME>", "the service's name; default: made from the image's")
      .option("-e, --env <NAME[=VALUE]>", "set a variable; may be given several times", collect)
      .option("--env-file <FILE>", "variables from a file", collect)
      .option("-v, --volume <VOLUME:PATH>", "a volume, or a folder of the machine", collect)
      .option("-p, --publish <PORT:PORT>", "a port that answers on every node", collect)
      .option(
        "--network <NAME>",
        "a network to be on, such as shop_back; or host, or none",
        collect,
      )
      .option("-w, --workdir <DIR>", "the folder to run it in")
      .option("-u, --user <USER[:GROUP]>", "the user to run it as")
      .option("--entrypoint <PROGRAM>", "what to run instead of the image's own")
      .option("--cpus <N>", "processors that it gets and may use")
      .option("-m, --memory <SIZE>", "memory that it gets and may use, such as 256m")
      .option("--constraint <RULE>", "where it may run, such as node.hostname==n1", collect)
      .option("--restart <POLICY>", "no, on-failure[:N], always or unless-stopped", "no"),
    async (session, [image, command], options) =>
      (await load.run()).run(session, String(image), texts(command), options),
  );
  addOnce(program);
}

function addOnce(program: Command): void {
  client(
    files(program.command("once"))
      .summary("run a service of the Compose file once, or a command in it")
      .description(
        "run a command in a new container of a service of the Compose file, as Compose's run does",
      )
      .passThroughOptions()
      .argument("<SERVICE>", "deployed or not, and of any profile")
      .argument("[COMMAND...]", "default: the service's own")
      .option("-d, --detach", "print its name once it runs; it stays for its logs")
      .option("--rm", "remove it after it has ended, also with -d")
      .option("-t, --tty", "give it a terminal; at a terminal, that is the default")
      .option("-T, --no-terminal", "give it none")
      .option("--no-stdin", "pass on nothing of what is typed or piped in here")
      .option("--no-deps", "do not start, or wait for, what it depends on")
      .option("--build", "build its image, also if there is one")
      .option(...noRegistryAuth)
      .option(...yes)
      .option("--name <NAME>", "default: made from the service's")
      .option("-e, --env <NAME[=VALUE]>", "set a variable; may be given several times", collect)
      .option("-v, --volume <SOURCE:PATH>", "one more mount, as in the file", collect)
      .option("-w, --workdir <DIR>", "the folder to run it in")
      .option("-u, --user <USER[:GROUP]>", "the user to run it as")
      .option("--entrypoint <PROGRAM>", "what to run instead of the service's own"),
    async (session, [name, command], options) =>
      (await load.once()).once(session, String(name), texts(command), options),
  );
}

/** What joins this machine's files and ports with those of a container. */
export function addReaching(program: Command): void {
  client(
    program
      .command("cp")
      .summary("copy files to or from a container, wherever it is")
      .description("copy files to or from a container, running or ended, as docker cp does")
      .argument("<FROM>", "SERVICE:PATH, web.2:PATH, a path here, or - for a tar archive")
      .argument("<TO>", "the same; one of the two is in a container")
      .option("-a, --archive", "keep owners; else files are root's there, and yours here")
      .option("-L, --follow-link", "where FROM is a link, copy what it points to")
      .option("--all", "to every task of the service that runs, not only the first")
      .option("-c, --container <NAME>", "which container of the task")
      .option("--here", "only of the project in this folder")
      .option("-q, --quiet", "do not say what was copied"),
    async (session, [from, to], options) =>
      (await load.cp()).cp(session, String(from), String(to), options),
  );
  client(
    program
      .command("port-forward")
      .description("reach ports of a task from this machine, published or not")
      .argument("<SERVICE[/TASK]>", "its first task that runs, or web.3; then what replaces it")
      .argument("<PORT...>", "8080:80 is 8080 here and 80 there; 80 is both; :80 any free one here")
      .option("--address <ADDR>", "where to listen, with commas between; default: localhost"),
    async (session, [name, ports], options) =>
      (await load.portForward()).portForward(session, String(name), texts(ports), options),
  );
}

/** As in `exec web -it -- sh`: no program's name begins with a dash. */
function takeFlagsBehindService(exec: Command): void {
  const { operands, unknown } = exec.parseOptions([...texts(exec.processedArgs[1])]);
  if (unknown.length > 0) exec.error(`error: unknown option '${unknown[0]}'`);
  if (operands.length === 0) exec.error("error: missing required argument 'COMMAND'");
  exec.processedArgs[1] = operands;
}
