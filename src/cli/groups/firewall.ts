import type { Command } from "commander";
import { client } from "../client-command.ts";
import { collect } from "./arguments.ts";

const load = () => import("../commands/network/firewall.ts");

/** Declares `skein firewall` and its subcommands. */
export function addFirewall(program: Command): void {
  const firewall = program
    .command("firewall")
    .description("close all host ports but SSH, cluster and published ports");
  client(
    firewall.command("status").description("show whether the firewall is on, and its open ports"),
    async (session) => (await load()).askFirewall(session, "getFirewall"),
  );
  client(
    firewall
      .command("enable")
      .description("enable it or replace its exceptions; reverts after a minute unless confirmed")
      .option("--allow <PORTS>", "additional ports to open: 9100, 60000-61000/udp", collect)
      .option(
        "--trust <SOURCE>",
        "allow all traffic from a network or interface: 10.0.0.0/24, wg0",
        collect,
      ),
    async (session, _, options) => (await load()).enableFirewall(session, options),
  );
  client(
    firewall.command("confirm").description("keep the rules that await confirmation"),
    async (session) => (await load()).askFirewall(session, "confirmFirewall"),
  );
  client(firewall.command("disable").description("remove the firewall rules"), async (session) =>
    (await load()).askFirewall(session, "disableFirewall"),
  );
}
