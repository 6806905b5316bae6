import type { Command } from "commander";
import { clientAction } from "../command-action.ts";
import { yesFlag } from "./arguments.ts";

const load = () => import("../commands/network/certificate.ts");

/** Declares `skein certificate` and `skein ca`. */
export function addCertificateCommands(program: Command): void {
  const certificate = program
    .command("certificate")
    .description("manage the TLS certificates of ingress hosts");
  clientAction(
    certificate.command("ls").description("list certificates, and why a host has none"),
    async (session) => (await load()).listCertificates(session),
  );
  clientAction(
    certificate
      .command("renew")
      .description("renew a certificate now, with a new key")
      .argument("<HOST>", "the host name as written in its ingress rule"),
    async (session, [host]) => (await load()).renewCertificate(session, String(host)),
  );
  clientAction(
    certificate
      .command("rotate-account-key")
      .description("replace the key of the ACME account; certificates stay valid"),
    async (session) => (await load()).rotateAccountKey(session),
  );
  clientAction(
    program
      .command("ca")
      .description("show how to trust the cluster's local CA")
      .option("--pem", "print only the CA certificate")
      .option("--rotate", "replace the CA first; hosts get its certificates as they are renewed")
      .option(...yesFlag),
    async (session, _, options) => (await load()).showAuthority(session, options),
  );
}
