import type { Command } from "commander";
import { clientAction } from "../command-action.ts";
import { collect, optionalString, stringList, yesFlag } from "./arguments.ts";

const load = () => import("../commands/storage/secret.ts");

/**
 * Declares `skein secret` and `skein config-file`. The name `config` is taken by Compose's command.
 */
export function addSecretCommands(program: Command): void {
  addSubcommands(
    program.command("secret").description("manage secrets: passwords and keys for containers"),
    "secret",
  );
  addSubcommands(
    program.command("config-file").description("manage configs: files for containers"),
    "config",
  );
}

function addSubcommands(group: Command, kind: "config" | "secret"): void {
  group.exitOverride();
  addWriteCommand(
    group
      .command("set")
      .description(`create or update a ${kind}, and roll the services that use it`),
    kind,
  );
  addWriteCommand(group.command("create").description(`create a ${kind}, unless it exists`), kind);
  clientAction(
    group.command("ls").description(`list the ${kind}s and their users`),
    async (session) => (await load()).listStoredValues(session, kind),
  );
  const inspect = group.command("inspect").description(`describe a ${kind}`).argument("<NAME>");
  if (kind === "config") inspect.option("--content", "print its content instead");
  clientAction(inspect, async (session, [name], options) =>
    (await load()).inspectStoredValue(session, { kind, name: String(name) }, options),
  );
  clientAction(
    group.command("history").description("list its versions").argument("<NAME>"),
    async (session, [name]) =>
      (await load()).showStoredValueHistory(session, { kind, name: String(name) }),
  );
  clientAction(
    group
      .command("rm")
      .description(`remove ${kind}s that nothing uses`)
      .argument("<NAME...>")
      .option(...yesFlag),
    async (session, [names], options) =>
      (await load()).removeStoredValues(session, kind, stringList(names), options),
  );
}

function addWriteCommand(command: Command, kind: "config" | "secret"): void {
  clientAction(
    command
      .argument("<NAME>")
      .argument("[FILE]", "a file with the exact content (default: standard input)")
      .option("-l, --label <KEY=VALUE>", "replace its labels; repeatable", collect)
      .option("--template-driver <NAME>", "golang or none (default: unchanged)")
      .option("--dry-run", "show what would change")
      .option("-d, --detach", "return when it is accepted")
      .option(...yesFlag),
    async (session, [name, file], options) =>
      (await load()).setStoredValue(
        session,
        { kind, name: String(name) },
        { ...options, file: optionalString(file), onlyNew: command.name() === "create" },
      ),
  );
}
