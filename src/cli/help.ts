import { type Command, Help, type HelpConfiguration } from "commander";

/** The sections of `skein --help`: each heading with its commands, in display order. */
const groups: Readonly<Record<string, string>> = {
  "Common commands:": "up down ls ps top logs exec run once inspect status ui",
  "Manage services:": "restart stop start scale rm rollback rollout promote job cron source",
  "Troubleshooting:": "why events audit history plan doctor debug notify",
  "Compose files and images:": "config lint convert export build pull image registry policy",
  "Data and traffic:": "cp port-forward volume secret config-file ns owner route certificate ca",
  "Nodes:": "install upgrade uninstall daemon node rebalance token firewall prometheus",
  "Cluster state:": "backup restore cluster-name voters queue recover",
  "CLI:": "ctx whoami kubeconfig completion version help",
};

/** Groups the top-level help. Arguments are omitted so that each command fits in 80 columns. */
export const groupedHelp: HelpConfiguration = {
  minWidthToWrap: 20,
  subcommandTerm(command) {
    return Help.prototype.subcommandTerm.call(this, command).replace(" [options]", "");
  },
  formatHelp(command, helper) {
    if (command.parent !== null) return Help.prototype.formatHelp.call(helper, command, helper);
    return [
      `Usage: ${helper.commandUsage(command)}\n`,
      `${helper.boxWrap(command.description(), helper.helpWidth ?? 80)}\n`,
      ...formatCommandGroups(command, helper),
      ...formatOptions(command, helper),
      "Run a command with --help for its options. Commands from docker, Compose,",
      "kubectl or nomad either work or print their Skein equivalent.\n",
    ].join("\n");
  },
};

function formatCommandGroups(program: Command, helper: Help): readonly string[] {
  const commands = helper.visibleCommands(program);
  const width = Math.max(...commands.map((command) => command.name().length));
  const findByName = (name: string) => commands.filter((command) => command.name() === name);
  const lists = Object.entries(groups).map(([heading, names]) => ({
    heading,
    members: names.split(" ").flatMap(findByName),
  }));
  const others = commands.filter((each) => !lists.some(({ members }) => members.includes(each)));
  const line = (command: Command) =>
    helper.formatItem(command.name(), width, helper.subcommandDescription(command), helper);
  return [...lists, { heading: "Others:", members: others }].flatMap(({ heading, members }) =>
    helper.formatItemList(heading, members.map(line), helper),
  );
}

function formatOptions(program: Command, helper: Help): readonly string[] {
  const width = helper.longestOptionTermLength(program, helper);
  const lines = helper
    .visibleOptions(program)
    .map((option) => helper.formatItem(option.flags, width, option.description, helper));
  return helper.formatItemList("Options:", lines, helper);
}
