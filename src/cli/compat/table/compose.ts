// Compatibility aliases for Docker Compose commands.

import { type AliasTable, near, same } from "../../hints/alias.ts";
import { containerAliases, eventsUntilNote } from "../../hints/shared-aliases.ts";

const removesRunning =
  "Stopped containers are removed automatically. Here rm takes service names, and also removes running services.";

export const compose: AliasTable = {
  title: "Docker Compose",
  names: ["docker compose", "docker-compose", "compose"],
  aliases: [
    same("up [SERVICE...]"),
    same("down [SERVICE...]", "down --if-deployed [SERVICE...]"),
    near(
      "ps --services",
      "config --services",
      "Services are listed from the file here, whether they run or not.",
    ),
    same("ps [SERVICE...]", "ps --here [SERVICE...]"),
    same("logs --index=N SERVICE", "logs SERVICE.N"),
    same("logs [SERVICE...]", "logs --here [SERVICE...]"),
    same("exec --index=N SERVICE COMMAND...", "exec -i SERVICE.N COMMAND..."),
    same("exec SERVICE COMMAND...", "exec -i SERVICE COMMAND..."),
    same("cp --index=N SERVICE:PATH TO", "cp --here SERVICE.N:PATH TO"),
    same("cp --index=N FROM SERVICE:PATH", "cp --here FROM SERVICE.N:PATH"),
    same("cp FROM TO", "cp --here --all FROM TO"),
    same("run SERVICE [COMMAND...]", "once SERVICE [COMMAND...]"),
    same("restart [SERVICE...]"),
    same("stop [SERVICE...]"),
    same("start [SERVICE...]"),
    same("scale SERVICE=N"),
    same("build [SERVICE...]"),
    same("pull [SERVICE...]"),
    same("config|convert", "config"),
    same("events [SERVICE...]", "events -f [SERVICE...]"),
    near("events --until=TIME [SERVICE...]", "events [SERVICE...]", eventsUntilNote),
    near(
      "images [SERVICE...]",
      "image ls",
      "There is one list for the images of all projects, with the services that use them.",
    ),
    same("volumes", "volume ls"),
    same("ls", "ns ls"),
    same("version"),
    near("rm SERVICE...", "rm SERVICE...", removesRunning),
    near("rm -f|--force", "ls", removesRunning),
    near("rm", "ls", removesRunning),
    near(
      "create [SERVICE...]",
      "up --dry-run [SERVICE...]",
      "Containers are created when they start.",
    ),
    near(
      "push [SERVICE...]",
      "up --build [SERVICE...]",
      "Built images are distributed to nodes without a registry.",
    ),
    near(
      "watch [SERVICE...]",
      "up --build [SERVICE...]",
      "Files are not watched: deploy again after a change.",
    ),
    ...containerAliases,
  ],
};
