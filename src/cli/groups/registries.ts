import type { Command } from "commander";
import { client } from "../client-command.ts";

const load = () => import("../commands/images/registry.ts");
const server = ["[REGISTRY]", "HOST[:PORT]", "docker.io"] as const;

export function addRegistries(program: Command): void {
  const registry = program
    .command("registry")
    .description("logins with which all machines pull private images");
  client(
    registry
      .command("login")
      .description("store a login, sealed; with -n for that namespace alone")
      .argument(...server)
      .option("-u, --username <NAME>", "default: the login that Docker has here")
      .option("--password-stdin", "read the password or token from standard input"),
    async (session, [address], options) => (await load()).logIn(session, String(address), options),
  );
  client(
    registry.command("ls").description("list the logins, not their passwords"),
    async (session) => (await load()).listLogins(session),
  );
  client(
    registry
      .command("logout")
      .description("remove a login; with -n that of a namespace")
      .argument(...server),
    async (session, [address]) => (await load()).logOut(session, String(address)),
  );
}
