import type { Command } from "commander";
import { clientAction, offlineAction } from "../command-action.ts";
import { optionalString, stringList } from "./arguments.ts";

const load = {
  context: () => import("../commands/cluster/context.ts"),
  login: () => import("../commands/cluster/login.ts"),
  name: () => import("../commands/cluster/cluster-name.ts"),
};

/** Declares `skein ctx`, `skein login` and `skein cluster-name`. */
export function addContextCommands(program: Command): void {
  const ctx = program
    .command("ctx")
    .description("manage contexts: saved connections to clusters")
    .exitOverride();
  offlineAction(
    ctx.command("ls").description("list the contexts, not their tokens"),
    async (session) => (await load.context()).listContexts(session),
  );
  offlineAction(
    ctx.command("show").description("print the name of the context in use"),
    async (session, _, options) => (await load.context()).showContext(session, options),
  );
  offlineAction(
    ctx
      .command("use")
      .description("switch to a context")
      .argument("<CONTEXT>", "local: the daemon on this host"),
    async (session, [name]) => (await load.context()).useContext(session, String(name)),
  );
  offlineAction(
    ctx
      .command("add")
      .description("save a cluster's hosts and token as a context")
      .argument("<NAME>")
      .argument("<HOST...>", "HOST[:PORT] or ssh://USER@HOST, tried in this order")
      .option("--token-file <FILE>", "a file with the token; or set SKEIN_TOKEN")
      .option("-n, --namespace <NAME>", "the default namespace")
      .option("--replace", "replace an existing context of that name"),
    async (session, [name, hosts], options) =>
      (await load.context()).addContext(session, String(name), stringList(hosts), options),
  );
  offlineAction(
    ctx
      .command("rm")
      .description("remove contexts; their tokens stay valid")
      .argument("<CONTEXT...>"),
    async (session, [names]) => (await load.context()).removeContexts(session, stringList(names)),
  );
  offlineAction(
    program
      .command("login")
      .description("sign in to a cluster with OpenID Connect")
      .argument("[NAME]", "the context to save it as (default: the current one)")
      .argument("[HOST...]", "HOST[:PORT], tried in this order; needed the first time")
      .option("--fingerprint <HEX>", "identifies the cluster; needed the first time")
      .option("--client-id <ID>", "selects a provider, if the cluster trusts several")
      .option("--device", "confirm a code on any device, instead of opening a browser here"),
    async (session, [name, hosts], options) =>
      (await load.login()).login(session, optionalString(name), stringList(hosts), options),
  );
  clientAction(
    program
      .command("cluster-name")
      .description("show or set the name of the cluster")
      .argument("[NAME]", "checked against `x-context` in Compose files"),
    async (session, [name]) =>
      (await load.name()).showOrSetClusterName(session, optionalString(name)),
  );
}
