import type { Command } from "commander";
import { client } from "../client-command.ts";
import { collect, text, texts } from "./arguments.ts";

const load = {
  doctor: () => import("../commands/doctor.ts"),
  events: () => import("../commands/events.ts"),
  inspect: () => import("../commands/inspect.ts"),
  logs: () => import("../commands/logs.ts"),
  see: () => import("../commands/see.ts"),
};

export function addSeeing(program: Command): void {
  client(program.command("status").description("how the cluster is"), async (session) =>
    (await load.see()).status(session),
  );
  client(
    program.command("doctor").description("test the machines and the links between them"),
    async (session) => (await load.doctor()).doctor(session),
  );
  client(program.command("ls").description("list services"), async (session) =>
    (await load.see()).listServices(session),
  );
  client(
    program.command("ps").description("list tasks").argument("[SERVICE]"),
    async (session, [service]) => (await load.see()).listTasks(session, text(service)),
  );
  client(
    program
      .command("inspect")
      .alias("describe")
      .description("a service, task or machine: settings, state, events")
      .argument("<OBJECT>", "a service, a task such as web.2, or a machine"),
    async (session, [name]) => (await load.inspect()).inspect(session, String(name)),
  );
  client(
    program
      .command("logs")
      .description("show what tasks print: of these services, or of all")
      .argument("[SERVICE[/TASK]...]", "a service, or one task of it such as web.2")
      .option("-f, --follow", "go on as more is printed")
      .option("--since <TIME>", "not older than this: 10m, 14:05, or RFC 3339")
      .option("--tail <N>", "only the last N lines of each task")
      .option("-c, --container <NAME>", "of a pod: this container, not its main one"),
    async (session, [names], options) => (await load.logs()).logs(session, texts(names), options),
  );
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
