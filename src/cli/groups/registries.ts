import type { Command } from "commander";
import { clientAction } from "../command-action.ts";

const load = () => import("../commands/images/registry.ts");
const server = ["[REGISTRY]", "HOST[:PORT]", "docker.io"] as const;

/** Declares `skein registry login`, `ls` and `logout`. */
export function addRegistryCommands(program: Command): void {
  const registry = program
    .command("registry")
    .description("manage the credentials that nodes use to pull private images");
  clientAction(
    registry
      .command("login")
      .description("store an encrypted login; with -n only for that namespace")
      .argument(...server)
      .option("-u, --username <NAME>", "default: your local Docker login")
      .option("--password-stdin", "read the password or token from standard input"),
    async (session, [address], options) => (await load()).logIn(session, String(address), options),
  );
  clientAction(
    registry.command("ls").description("list the credentials, without passwords"),
    async (session) => (await load()).listLogins(session),
  );
  clientAction(
    registry
      .command("logout")
      .description("remove a login; with -n that of a namespace")
      .argument(...server),
    async (session, [address]) => (await load()).logOut(session, String(address)),
  );
}
