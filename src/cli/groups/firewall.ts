import type { Command } from "commander";
import { client } from "../client-command.ts";
import { collect } from "./arguments.ts";

const load = () => import("../commands/network/firewall.ts");

export function addFirewall(program: Command): void {
  const firewall = program
    .command("firewall")
    .description("close all ports of this machine but SSH, the cluster's and published ones");
  client(
    firewall.command("status").description("show whether it is on, and what it leaves open"),
    async (session) => (await load()).askFirewall(session, "getFirewall"),
  );
  client(
    firewall
      .command("enable")
      .description("turn it on, or replace its exceptions; for a minute, unless confirmed")
      .option("--allow <PORTS>", "leave open as well: 9100, 60000-61000/udp", collect)
      .option(
        "--trust <SOURCE>",
        "let in all from a network or interface: 10.0.0.0/24, wg0",
        collect,
      ),
    async (session, _, options) => (await load()).enableFirewall(session, options),
  );
  client(
    firewall.command("confirm").description("keep the rules that are being tried"),
    async (session) => (await load()).askFirewall(session, "confirmFirewall"),
  );
  client(firewall.command("disable").description("remove its rules"), async (session) =>
    (await load()).askFirewall(session, "disableFirewall"),
  );
}
