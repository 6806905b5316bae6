import { type Command, Option } from "commander";
import { client } from "../client-command.ts";
import { collect, texts } from "./arguments.ts";

const load = {
  doctor: () => import("../commands/observe/doctor.ts"),
  events: () => import("../commands/observe/events.ts"),
  inspect: () => import("../commands/observe/inspect.ts"),
  logs: () => import("../commands/logs/logs.ts"),
  status: () => import("../commands/observe/status.ts"),
  see: () => import("../commands/observe/see.ts"),
};

const here = ["--here", "only of the project in this folder"] as const;
const quiet = ["-q, --quiet", "only their names, as other commands take them"] as const;

export function addSeeing(program: Command): void {
  client(program.command("status").description("how the cluster is"), async (session) =>
    (await load.status()).status(session),
  );
  client(
    program.command("doctor").description("test the machines and the links between them"),
    async (session) => (await load.doctor()).doctor(session),
  );
  client(
    program
      .command("ls")
      .description("list services")
      .option(...quiet),
    async (session, _, options) => (await load.see()).listServices(session, options),
  );
  client(
    program
      .command("ps")
      .description("list tasks")
      .option(...here)
      .argument("[SERVICE...]")
      .option(...quiet),
    async (session, [names], options) =>
      (await load.see()).listTasks(session, texts(names), options),
  );
  client(
    program
      .command("inspect")
      .alias("describe")
      .description("a service, task or machine: settings, state, events")
      .argument("<OBJECT>", "a service, a task such as web.2, or a machine"),
    async (session, [name]) => (await load.inspect()).inspect(session, String(name)),
  );
  addLogs(program);
  client(
    program
      .command("events")
      .description("what happened in the cluster, and why")
      .argument("[OBJECT...]", "a service, a task such as web.2, or node/NAME")
      .option("-f, --follow", "go on as more happens")
      .option("--since <TIME>", "not older than this: 2h, 14:05, or RFC 3339")
      .option("--reason <REASON>", "only of this reason; may be given several times", collect)
      .option("--type <TYPE>", "only Normal or only Warning")
      .option("--tail <N>", "only the newest N")
      .option("-A, --all-namespaces", "of all namespaces, whatever SKEIN_NAMESPACE says"),
    async (session, [objects], options) =>
      (await load.events()).events(session, texts(objects), options),
  );
}

function addLogs(program: Command): void {
  client(
    program
      .command("logs")
      .summary("show what tasks print")
      .description(
        "show what tasks print: of these services, or of all; at a terminal in the folder of a project that runs, of that project",
      )
      .argument("[SERVICE[/TASK]...]", "a service, or one task of it such as web.2")
      .option("-f, --follow", "go on as more is printed")
      .option(...here)
      .option("-t, --timestamps", "put its time before each line")
      .option("--no-log-prefix", "leave out the names of task and node")
      .option("--since <TIME>", "not older than this: 10m, 14:05, or RFC 3339")
      .option("--until <TIME>", "not newer than this: 10m, 14:05, or RFC 3339")
      .option("--grep <TEXT>", "only lines that hold this text, in any letter case; no pattern")
      .option("--tail <N>", "only the last N lines of each task, of those that are left")
      .option("-c, --container <NAME>", "of a pod: this container, not its main one")
      .addOption(
        new Option("--all-containers", "of a pod: all of its containers").conflicts("container"),
      ),
    async (session, [names], options) => (await load.logs()).logs(session, texts(names), options),
  );
}
