import { dirname } from "node:path";
import type { Command } from "commander";
import type { LaunchInfo } from "../daemon/run-daemon.ts";
import type { DaemonFlags } from "../node/settings.ts";
import { addOptions, clientAction, localAction, withSession } from "./command-action.ts";
import { collect, stringList, yesFlag } from "./groups/arguments.ts";
import type { RunningPackage } from "./install/install.ts";
import { requireLinux } from "./session/require-linux.ts";

/** Adds `skein daemon`, `install`, `uninstall`, `node add` and `node rejoin`, each loaded on use. */
export function addDaemonCommand(program: Command, skein: LaunchInfo): void {
  const daemon = program
    .command("daemon")
    .description("run the daemon; without --join it starts a new cluster")
    .option("--name <NAME>", "name in the cluster (default: the host name)")
    .option(
      "--data-dir <DIR>",
      "where state is kept (default: /var/lib/skein; without root ~/.local/share/skein)",
    )
    .option(
      "--pool-dir <DIR>",
      "a btrfs mount point for replicated volumes (default: image files in the data directory)",
    )
    .option("--listen <ADDR:PORT>", "the cluster port (default: *:7946, all addresses)")
    .option(
      "--advertise <ADDR:PORT>",
      "the address that other nodes connect to, behind NAT or in a VPN",
    )
    .option("--join <ADDR,…>", "members to join through")
    .option(
      "--token <TOKEN>",
      "the join token; visible in `ps`, so prefer SKEIN_TOKEN or --token-file",
    )
    .option("--token-file <FILE>", "a file with the join token")
    .option("--http-port <PORT>", "the HTTP ingress port (default: 80)")
    .option(
      "--https-port <PORT>",
      "the HTTPS ingress port, or off (default: 443 if the HTTP port is 80, else off)",
    )
    .option(
      "--trusted-proxy <CIDR,…>",
      "proxies trusted to report client addresses: addresses, networks, private or cloudflare",
      collect,
    )
    .option("--proxy-protocol <PORT,…>", "ports on which trusted proxies send a PROXY header")
    .option("--proxy-workers <N>", "the number of proxy worker threads (default: auto)")
    .option("--proxy-direct-io <MODE>", "the proxy's fast socket path: on (default) or off")
    .option("--runtime <KIND>", "docker, process or auto (default: auto)")
    .option("--docker-network <NAME>", "the engine's network for tasks (default: its bridge)")
    .option(
      "--names <WAY>",
      "the service discovery backend to try first: nftables, iptables, route or off (default: nftables)",
    )
    .option(
      "--address-range <CIDR>",
      "the service address range of a new cluster (default: a free private range)",
    )
    .option(
      "--firewall-hook <PROGRAM>",
      "called with the ports to open, for a cloud firewall or load balancer",
    )
    .option("--label <K=V>", "a node label for placement; repeatable", collect)
    .option("--timing <PRESET>", "failure detection timing: local, lan or wan (default: lan)")
    .option(
      "--voters <COUNT>",
      "the maximum number of voters in a new cluster: 1, 3, 5 or 7 (default: 5)",
    )
    .option("--certificate-lifetime <DURATION>", "the lifetime of node certificates (default: 90d)")
    .option(
      "--issuer <URL>",
      "the issuer of ingress certificates: an ACME directory, or local (default: Let's Encrypt, accepting its terms)",
    )
    .option(
      "--issuer-email <ADDRESS>",
      "the contact address for the ACME account; Let's Encrypt sends no expiry notices",
    )
    .option("--issuer-eab-kid <ID>", "the key ID for ACME external account binding")
    .option("--issuer-eab-key-file <FILE>", "a file with the HMAC key for that binding")
    .option("--issuer-profile <NAME>", "the ACME certificate profile, such as shortlived")
    .option(
      "--issuer-resolver <ADDR>",
      "the DNS server used to check ingress host names (default: the host's resolver)",
    )
    .option("--dns-hook <PROGRAM>", "sets DNS-01 challenge records for wildcard certificates")
    .option(
      "--dns-hook-zone <ZONE,…>",
      "domains whose names the DNS hook validates even if they do not lead to the cluster",
      collect,
    )
    .option("--outbound-proxy <URL>", "the HTTP proxy for connections that leave the cluster")
    .option("--outbound-no-proxy <LIST>", "domains, addresses and networks to reach without it")
    .option("--outbound-ca-file <FILE>", "CAs to trust for such connections, besides the host's")
    .option(
      "--image-update-check <SWITCH>",
      "on or off: ask registries daily for newer images; off applies to the whole cluster (default: on)",
    )
    .option("--operator <USER>", "a user who may use the daemon without sudo")
    .option("--operator-group <GROUP>", "a group that may use the daemon without sudo")
    .option("--log-level <LEVEL>", "debug, info, warn or error (default: info)")
    .exitOverride()
    .action(async (flags: DaemonFlags) => {
      requireLinux();
      const { readSettings } = await import("../node/settings.ts");
      const { runDaemon } = await import("../daemon/run-daemon.ts");
      const settings = readSettings(flags, process.env);
      // Child processes must not inherit the token.
      delete process.env["SKEIN_TOKEN"];
      process.exitCode = await runDaemon(settings, skein);
    });
  addShutdownCommand(program);
  const skeinPackage = { root: dirname(dirname(skein.mainPath)), options: daemon.options };
  addInstallCommands(program, skeinPackage);
  const node =
    program.commands.find((command) => command.name() === "node") ?? program.command("node");
  addBootstrapCommand(node, skeinPackage);
  addRejoinCommand(node, skeinPackage);
  addSettingsCommands(node, skeinPackage);
}

/** Declares `skein node settings`, which takes those of the daemon's flags that nodes share. */
function addSettingsCommands(node: Command, { options }: RunningPackage): void {
  const load = () => import("./commands/cluster/node-settings.ts");
  const settings = node
    .command("settings")
    .description("manage the daemon settings that all nodes share")
    .exitOverride();
  const set = settings
    .command("set")
    .summary("change settings on all nodes")
    .description(
      'change settings on all nodes, without a restart; omitted ones stay, and "" removes one',
    );
  // The flags of `settingNames`, which is not imported because every command would load it.
  const shared = /^(?:trusted-proxy|proxy-protocol|issuer|dns-hook|outbound-|image-update-check)/;
  addOptions(
    set,
    options.filter((option) => shared.test(option.name())),
  );
  set.option("--outbound-proxy-file <FILE>", "a file with the proxy's URL, if it has a password");
  set.option(...yesFlag);
  clientAction(set, async (session, _, flags) => (await load()).setSettings(session, flags));
  clientAction(
    settings.command("show").description("show the settings, and the flags that override them"),
    async (session) => (await load()).showSettings(session),
  );
}

/** Declares `skein node add`, which passes the daemon's flags on to `install`. */
function addBootstrapCommand(node: Command, { root, options: all }: RunningPackage): void {
  const perHost = ["name", "advertise", "join", "token", "token-file"];
  const options = all.filter((option) => !perHost.includes(option.name()));
  const add = node
    .command("add")
    .summary("install Skein on hosts over SSH, and join them")
    .description(
      "install Skein on ssh://[USER@]HOST[:PORT] hosts, as a new cluster or in the one that --context or --host names; repeat it to resume",
    )
    .argument("<URL...>")
    .option("--new <NAME>", "create a cluster, and save it as this context")
    .option("--install-missing", "install the Debian packages that hosts lack, and start Docker")
    .option("--name <NAME,…>", "the node names, one per host (default: the host names)")
    .option("--advertise <ADDR,…>", "the cluster addresses, one per host (default: detected)")
    .option("--sudo-password-file <FILE>", "a file with the password for sudo (default: ask)")
    .option(
      "--node-package <FILE>",
      "Node's npm tarball for another architecture; repeatable",
      collect,
    )
    .option("--dry-run", "check the hosts and print the plan without changing anything")
    .option(...yesFlag);
  addOptions(add, options);
  clientAction(add, async (session, [urls], flags) =>
    (await import("./bootstrap/add-nodes.ts")).addNodes(session, stringList(urls), flags, {
      root,
      options,
    }),
  );
}

function addRejoinCommand(node: Command, skeinPackage: RunningPackage): void {
  const rejoin = node
    .command("rejoin")
    .summary("join this host again as a new node, and keep its volumes")
    .description(
      "join this host again after it was removed, cloned or restored, and keep its volumes and pools; takes --join, a join token and the daemon's other flags",
    )
    .option(...yesFlag);
  addOptions(rejoin, skeinPackage.options);
  localAction(rejoin, async (session, _, flags) =>
    (await import("./install/rejoin.ts")).rejoin(session, flags, skeinPackage),
  );
}

function addShutdownCommand(program: Command): void {
  withSession(
    program
      .command("daemon-shutdown", { hidden: true })
      .description("prepare this node for a reboot or power-off; systemd runs it by itself")
      .option("--host <SOCKET>", "the daemon's socket")
      .option("--systemd", "ask systemd whether the host stops, only the daemon, or neither")
      .option("--cancel", "resume the node, because its host stays up"),
    async (session, _, flags) =>
      (await import("./install/daemon-shutdown.ts")).prepareShutdown(session, flags),
    { hasContext: false },
  );
}

function addInstallCommands(program: Command, skeinPackage: RunningPackage): void {
  const dryRun = ["--dry-run", "print the steps without changing anything"] as const;
  const install = program
    .command("install")
    .summary("install the daemon as a systemd service")
    .description(
      "install the daemon as a systemd service; these settings are merged with the existing ones",
    )
    .option("--allow-downgrade", "install this package even if the node runs a newer version")
    .option(...dryRun)
    .option(...yesFlag);
  addOptions(install, skeinPackage.options);
  localAction(install, async (session, _, flags) =>
    (await import("./install/install.ts")).install(session, flags, skeinPackage),
  );
  localAction(
    program
      .command("uninstall")
      .description("leave the cluster and remove Skein from this host")
      .option("--purge", "also delete its data: volumes, images and /var/lib/skein")
      .option("--data-dir <DIR>", "the data directory, if the systemd unit is already gone")
      .option("--force", "continue even if the node cannot leave the cluster cleanly")
      .option(...dryRun)
      .option(...yesFlag),
    async (session, _, flags) =>
      (await import("./install/uninstall.ts")).uninstall(session, flags, skeinPackage),
  );
}
