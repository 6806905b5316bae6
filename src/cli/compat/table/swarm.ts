// Compatibility aliases for Docker Swarm commands.

import { type AliasTable, near, none, same } from "../../hints/alias.ts";
import { editFileNote, joinTokenNote } from "../../hints/shared-aliases.ts";

const noManagers = "There are no managers: the cluster chooses which nodes vote.";

export const swarm: AliasTable = {
  title: "Docker Swarm",
  names: ["docker"],
  aliases: [
    same("stack deploy|up STACK", "up -n STACK"),
    near(
      "stack deploy|up FILE STACK",
      "up -f FILE -n STACK",
      "As in Swarm, the file takes a flag.",
    ),
    near("stack deploy|up", "up", "Without a name, the stack is named by its file or its folder."),
    same("stack rm|remove|down STACK", "down -n STACK --remove-orphans"),
    same("stack ls|list", "ns ls"),
    same("stack ps STACK", "ps -n STACK"),
    same("stack services STACK", "ls -n STACK"),
    same("stack config", "config"),
    same("deploy STACK", "up -n STACK"),
    same("deploy", "up"),
    same("services", "ls"),
    same("service ls|list", "ls"),
    same("service ps SERVICE...", "ps SERVICE..."),
    same("service logs SERVICE", "logs SERVICE"),
    same("service inspect SERVICE", "inspect SERVICE"),
    same("service scale PAIRS...", "scale PAIRS..."),
    same("service rollback SERVICE", "rollback SERVICE"),
    same("service rm|remove SERVICE...", "rm SERVICE..."),
    same("service update --replicas=N SERVICE", "scale SERVICE=N"),
    same("service update --force SERVICE", "restart SERVICE"),
    same("service update --rollback SERVICE", "rollback SERVICE"),
    near("service update [ARGS...]", "up", editFileNote),
    near("service create [ARGS...]", "up", "A service is described in a Compose file."),
    same("node ls|list", "node ls"),
    same("node rm|remove NODE...", "node rm NODE..."),
    same("node update --availability=drain NODE", "node drain NODE"),
    same("node update --availability=active NODE", "node resume NODE"),
    same("node update --availability=pause NODE", "node cordon NODE"),
    same("node update --label-add=LABEL NODE", "node label NODE LABEL..."),
    same("node update --label-rm=KEY NODE", "node label NODE KEY-"),
    near("node update --role=ROLE NODE", "voters", noManagers),
    near("node promote|demote NODE...", "voters", noManagers),
    same("node ps NODE", "inspect node/NODE"),
    near("node ps", "ps", "The task list shows the node of each task."),
    same("secret create NAME [FILE]"),
    same("secret ls|list", "secret ls"),
    same("secret rm|remove NAME...", "secret rm NAME..."),
    same("config create NAME [FILE]", "config-file create NAME [FILE]"),
    same("config ls|list", "config-file ls"),
    same("config inspect NAME", "config-file inspect NAME"),
    same("config rm|remove NAME...", "config-file rm NAME..."),
    near(
      "swarm init --force-new-cluster",
      "recover",
      "After a lost quorum, the surviving nodes recover together.",
    ),
    none(
      "swarm init [ARGS...]",
      "A daemon that joins no cluster starts a new one. If none runs yet: `sudo skein install`",
    ),
    near("swarm join|join-token [ARGS...]", "token create", joinTokenNote),
    none(
      "swarm leave [ARGS...]",
      "A node leaves when Skein is uninstalled from it: `sudo skein uninstall`",
    ),
    none(
      "swarm ca|unlock|unlock-key|update [ARGS...]",
      "Nodes renew their certificates automatically, and there is no lock.",
    ),
  ],
};
