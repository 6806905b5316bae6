import type { Command } from "commander";
import { client } from "../client-command.ts";

const load = () => import("../commands/network/certificate.ts");

export function addCertificates(program: Command): void {
  const certificate = program
    .command("certificate")
    .description("the certificates with which host names are served over HTTPS");
  client(
    certificate.command("ls").description("list them, and why a name has none"),
    async (session) => (await load()).listCertificates(session),
  );
  client(
    certificate
      .command("renew")
      .description("get a new one now, with a new key")
      .argument("<HOST>", "as its rule has it"),
    async (session, [host]) => (await load()).renewCertificate(session, String(host)),
  );
  client(
    program
      .command("ca")
      .description("show how to trust the cluster's local authority")
      .option("--pem", "print its certificate and nothing else"),
    async (session, _, options) => (await load()).showAuthority(session, options),
  );
}
