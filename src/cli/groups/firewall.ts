import type { Command } from "commander";
import { clientAction } from "../command-action.ts";
import { collect, yesFlag } from "./arguments.ts";

const load = () => import("../commands/network/firewall.ts");

/** Declares `skein firewall` and its subcommands. */
export function addFirewallCommands(program: Command): void {
  const firewall = program
    .command("firewall")
    .description("close all host ports but SSH, cluster and published ports");
  clientAction(
    firewall.command("status").description("show whether the firewall is on, and its open ports"),
    async (session) => (await load()).callFirewallRoute(session, "getFirewall"),
  );
  clientAction(
    firewall
      .command("enable")
      .description("enable it or replace its exceptions; reverts after a minute unless confirmed")
      .option("--allow <PORTS>", "additional ports to open: 9100, 60000-61000/udp", collect)
      .option(
        "--trust <SOURCE>",
        "allow all traffic from a network or interface: 10.0.0.0/24, wg0",
        collect,
      )
      .option(...yesFlag),
    async (session, _, options) => (await load()).enableFirewall(session, options),
  );
  clientAction(
    firewall.command("confirm").description("keep the rules that await confirmation"),
    async (session) => (await load()).callFirewallRoute(session, "confirmFirewall"),
  );
  clientAction(
    firewall.command("disable").description("remove the firewall rules"),
    async (session) => (await load()).callFirewallRoute(session, "disableFirewall"),
  );
}
