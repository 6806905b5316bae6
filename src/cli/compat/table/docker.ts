import { byContext, byFile, ofContainers, untilNow } from "../../hints/alike.ts";
import { near, none, same, type Tool } from "../../hints/habit.ts";

const ofEngine = "That is about the engine of one machine: use docker there.";
const cleansUp = "Containers go by themselves, and images once no service or rollback needs them.";
const spreads = "An image reaches the machines without a registry. For a registry, use docker.";

export const docker: Tool = {
  title: "Docker",
  names: ["docker container", "docker", "container"],
  habits: [
    same("run IMAGE [COMMAND...]"),
    same("ps|ls|list", "ps"),
    near("ps -l", "ps", "There is no list of the latest only."),
    same("logs SERVICE"),
    same("cp FROM TO"),
    same("exec SERVICE COMMAND..."),
    same("inspect SERVICE"),
    same("restart SERVICE..."),
    same("stop SERVICE..."),
    same("start SERVICE..."),
    same("rm|remove SERVICE...", "rm SERVICE..."),
    same("events", "events -f"),
    near("events --until=TIME", "events", untilNow),
    same("info", "status"),
    same("system info", "status"),
    same("system events", "events -f"),
    same("images", "image ls"),
    same("image ls|list", "image ls"),
    same("volume ls|list", "volume ls"),
    same("volume rm|remove VOLUME...", "volume rm VOLUME..."),
    near(
      "login [REGISTRY]",
      "registry login [REGISTRY]",
      "Docker's logins go along with what you submit. One can also be stored for the whole cluster.",
    ),
    near(
      "logout [REGISTRY]",
      "registry logout [REGISTRY]",
      "A login is stored for the whole cluster.",
    ),
    near("push IMAGE", "image push IMAGE", spreads),
    near("image push IMAGE", "image push IMAGE", spreads),
    none("pull IMAGE", "Each machine pulls what its tasks need."),
    none("image pull IMAGE", "Each machine pulls what its tasks need."),
    near(
      "build|buildx|builder [ARGS...]",
      "build",
      "What is built, and its name, stand under `build` and `image` in the Compose file.",
    ),
    near("rmi|prune [IMAGE...]", "image prune --dry-run", cleansUp),
    near("image rm|remove IMAGE...", "image prune --dry-run", cleansUp),
    near("system prune", "image prune --dry-run", cleansUp),
    near(
      "system df",
      "image ls",
      "There is no total. The list of images has their sizes; a volume tells its own when inspected.",
    ),
    near("volume create [VOLUME]", "volume ls", "A volume is made where a task first needs it."),
    none(
      "network [ARGS...]",
      "Networks are made by `networks` in the Compose file. `skein inspect SERVICE` tells those of a service.",
    ),
    near("update|rename ARGS...", "up", byFile),
    same("context ls|list", "ctx ls"),
    same("context show", "ctx show"),
    same("context use default", "ctx use local"),
    same("context use NAME", "ctx use NAME"),
    same("context rm|remove NAME...", "ctx rm NAME..."),
    near("context [ARGS...]", "ctx add --help", byContext),
    near(
      "diff SERVICE",
      "up --dry-run SERVICE",
      "A container's files are compared by docker, on its machine. Here the Compose file is compared with what runs.",
    ),
    none("commit|create|export|history|import ARGS...", ofEngine),
    none("load|manifest|plugin|save|search|tag|trust [ARGS...]", ofEngine),
    none("image build|history|import|inspect|load|save|tag [ARGS...]", ofEngine),
    ...ofContainers,
  ],
};
