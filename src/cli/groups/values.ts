import type { Command } from "commander";
import { client } from "../client-command.ts";
import { collect, text, texts, yes } from "./arguments.ts";

const load = () => import("../commands/storage/values.ts");

/**
 * Declares `skein secret` and `skein config-file`. The name `config` is taken by Compose's command.
 */
export function addValues(program: Command): void {
  addKind(
    program.command("secret").description("manage secrets: passwords and keys for containers"),
    "secret",
  );
  addKind(
    program.command("config-file").description("manage configs: files for containers"),
    "config",
  );
}

function addKind(group: Command, kind: "config" | "secret"): void {
  group.exitOverride();
  addWriting(
    group
      .command("set")
      .description(`create or update a ${kind}, and roll the services that use it`),
    kind,
  );
  addWriting(group.command("create").description(`create a ${kind}, unless it exists`), kind);
  client(group.command("ls").description(`list the ${kind}s and their users`), async (session) =>
    (await load()).listValues(session, kind),
  );
  const inspect = group.command("inspect").description(`describe a ${kind}`).argument("<NAME>");
  if (kind === "config") inspect.option("--content", "print its content instead");
  client(inspect, async (session, [name], options) =>
    (await load()).inspectValue(session, { kind, name: String(name) }, options),
  );
  client(
    group.command("history").description("list its versions").argument("<NAME>"),
    async (session, [name]) => (await load()).valueHistory(session, { kind, name: String(name) }),
  );
  client(
    group
      .command("rm")
      .description(`remove ${kind}s that nothing uses`)
      .argument("<NAME...>")
      .option(...yes),
    async (session, [names], options) =>
      (await load()).removeValues(session, kind, texts(names), options),
  );
}

function addWriting(command: Command, kind: "config" | "secret"): void {
  client(
    command
      .argument("<NAME>")
      .argument("[FILE]", "a file with the exact content (default: standard input)")
      .option("-l, --label <KEY=VALUE>", "replace its labels; repeatable", collect)
      .option("--template-driver <NAME>", "golang or none (default: unchanged)")
      .option("--dry-run", "show what would change")
      .option("-d, --detach", "return when it is accepted"),
    async (session, [name, file], options) =>
      (await load()).setValue(
        session,
        { kind, name: String(name) },
        { ...options, file: text(file), onlyNew: command.name() === "create" },
      ),
  );
}
