import { type FlagAliases, near, none, same } from "../../hints/alias.ts";
import { hostNote } from "../../hints/shared-aliases.ts";

const composeKeyNote = "Set this in a Compose file, with the key of a similar name.";
const noTrafficNote = "Ports and names stay with the service: a one-off gets none of its traffic.";
const lists = [
  "ps",
  "ls",
  "node ls",
  "ns ls",
  "image ls",
  "volume ls",
  "secret ls",
  "config-file ls",
  "job ls",
  "cron ls",
  "route ls",
];
const listsExcept = (...others: readonly string[]) =>
  lists.filter((list) => !others.includes(list));

/**
 * Compatibility aliases for flags. An empty replacement drops the flag. A native flag keeps its
 * meaning, except with a literal value listed here.
 */
export const flagAliases: readonly FlagAliases[] = [
  {
    commands: ["up", "down", "plan", "config"],
    aliases: [
      same("-c|--compose-file|--filename=FILE", "-f FILE"),
      none("-k|--kustomize=DIR", "To merge Compose files, give -f several times."),
    ],
  },
  {
    commands: ["up"],
    aliases: [
      same("--prune", "--remove-orphans"),
      same("--resolve-image=always", "--pull always"),
      same("--resolve-image=changed", ""),
      near(
        "--resolve-image=never",
        "",
        "A tag is pinned to its current digest whenever that can be resolved.",
      ),
      same("--dry-run=client|server", "--dry-run"),
      same("--quiet-pull|--quiet-build|--no-log-prefix", ""),
      near("--no-start", "--dry-run", "Containers are created when they start."),
      near("--no-recreate|--always-recreate-deps", "", "Only changed services are replaced."),
      near(
        "-V|--renew-anon-volumes",
        "--force-recreate",
        "Anonymous volumes are not renewed: new containers keep them.",
      ),
      near("-w|--watch", "--build", "Files are not watched: deploy again after a change."),
      near(
        "--abort-on-container-exit|--abort-on-container-failure|--attach-dependencies",
        "",
        "The command returns once the services run, and they keep running.",
      ),
      none("--exit-code", "Only plan exits with 10 on a change, and it covers the whole file."),
      none(
        "--exit-code-from=SERVICE",
        "That service needs a profile in the file, such as `profiles: [ci]`, or up keeps it running. Then `skein up --build` deploys the others, and `skein once --build SERVICE` runs it and exits with its status.",
      ),
      near(
        "--attach|--no-attach=SERVICE",
        "",
        "The command returns once the services run, and they keep running.",
      ),
    ],
  },
  {
    commands: ["up", "down", "stop", "restart", "rm"],
    aliases: [
      near(
        "-t|--timeout|--time|--grace-period=N",
        "",
        "The stop timeout is `stop_grace_period` in the Compose file.",
      ),
    ],
  },
  {
    commands: ["down"],
    aliases: [
      same("--detach=false", ""),
      near(
        "--rmi=WHICH",
        "",
        "Images are removed automatically once no service or rollback needs them.",
      ),
    ],
  },
  {
    commands: ["start", "restart", "scale", "rollback", "rm", "down"],
    aliases: [same("--wait", "")],
  },
  { commands: ["rm", "volume rm", "image prune"], aliases: [same("-f|--force", "--yes")] },
  { commands: ["node rm"], aliases: [same("-f", "--force")] },
  {
    commands: ["rm"],
    aliases: [
      same("-s|--stop", ""),
      none("-k|--kustomize=DIR", "To remove what a Compose file deployed, use down."),
      near("-v|--volumes", "", "Volumes stay until they are removed by name."),
    ],
  },
  {
    commands: ["volume prune"],
    aliases: [
      near(
        "-f|--force",
        "",
        "This also covers named volumes, in all projects and on all nodes, and lists them first.",
      ),
    ],
  },
  {
    commands: ["image prune", "volume prune"],
    aliases: [none("--filter=WHAT", "There are no filters; the items to delete are listed first.")],
  },
  {
    commands: [...listsExcept("volume ls"), "image prune", "volume prune"],
    aliases: [same("-a|--all", "")],
  },
  {
    commands: lists,
    aliases: [
      near("-w|--watch", "", "A list is printed once; events can be followed, with -f."),
      near(
        "-f|--filter|--status|--field-selector|--sort-by=WHAT",
        "--json",
        "To filter or sort a list, process its JSON, for example with jq.",
      ),
      near("--no-headers|--show-labels", "--json", "Use JSON in scripts."),
    ],
  },
  {
    commands: listsExcept("ps", "ls"),
    aliases: [near("-q|--quiet", "--json", "Use JSON in scripts.")],
  },
  { commands: ["ps", "ls"], aliases: [same("-o|--output=name", "-q")] },
  {
    commands: ["top"],
    aliases: [
      same("--no-stream", "--once"),
      same("--sort-by=cpu", "--sort cpu"),
      same("--sort-by=memory", "--sort memory"),
      same("-a|--all|--show-capacity", ""),
      near("--containers", "", "The containers of a pod are shown together."),
      near("--no-headers", "--json", "Use JSON in scripts."),
    ],
  },
  {
    commands: ["logs"],
    aliases: [
      same("--since-time=TIME", "--since TIME"),
      same("--prefix|--job|--no-task-ids", ""),
      same("--raw", "--no-log-prefix"),
      near("--stderr|--stdout", "--json", "In JSON each line names its stream."),
      near("--details", "", "Lines carry no labels and no variables."),
    ],
  },
  { commands: ["cp"], aliases: [same("--no-preserve", ""), same("--retries=N", "")] },
  { commands: ["port-forward"], aliases: [same("--pod-running-timeout=TIME", "")] },
  {
    commands: ["events"],
    aliases: [
      same("-w|--watch", "-f"),
      near(
        "--sort-by|--filter|--field-selector|--until=WHAT",
        "",
        "Events are sorted by time, and filtered by name, --type, --reason and --since.",
      ),
    ],
  },
  {
    commands: ["exec"],
    aliases: [
      same("--stdin", "-i"),
      same("--no-tty|--no-TTY", "-T"),
      same("--task=NAME", "-c NAME"),
      same("--job", ""),
      near(
        "-d|--detach|--privileged",
        "",
        "A command runs attached to this terminal, with the privileges of its container.",
      ),
    ],
  },
  {
    commands: ["run"],
    aliases: [
      same("--net=NAME", "--network NAME"),
      same("--restart=Never", ""),
      none(
        "-T|--no-deps|--service-ports|--build",
        "Here run takes an image. To run a service of the file, use once.",
      ),
      none("-P|--publish-all", "Name each port with -p."),
      none(
        "-c|--cpu-shares|--cpuset-cpus|--memory-swap|--memory-reservation|--runtime=VALUE",
        composeKeyNote,
      ),
      none("--privileged|--init|--read-only|--no-healthcheck", composeKeyNote),
      none(
        "--cap-add|--cap-drop|--security-opt|--device|--gpus|--group-add|--pid|--ipc=VALUE",
        composeKeyNote,
      ),
      none("--hostname|--add-host|--dns|--link|--network-alias|--expose=VALUE", composeKeyNote),
      none("--ip=ADDRESS", "A container's address cannot be chosen: connect to it by name."),
      none(
        "--mount|--tmpfs|--volumes-from|--shm-size|--ulimit|--sysctl|--pids-limit=VALUE",
        composeKeyNote,
      ),
      none(
        "-l|--label|--platform|--pull|--log-driver|--log-opt|--health-cmd|--stop-signal=VALUE",
        composeKeyNote,
      ),
    ],
  },
  {
    commands: ["once"],
    aliases: [
      same("-i|--interactive|-q|--quiet|--quiet-pull|--quiet-build", ""),
      same("--interactive=false", "--no-stdin"),
      same("--no-tty|--no-TTY", "-T"),
      near("-p|--publish=PORT", "", noTrafficNote),
      near("-P|--service-ports|--use-aliases", "", noTrafficNote),
      near("--remove-orphans", "", "Use this flag with up or down."),
      none("-l|--label|--pull|--cap-add|--cap-drop|--env-from-file=VALUE", composeKeyNote),
    ],
  },
  {
    commands: ["build"],
    aliases: [
      same("--parallel|--force-rm", ""),
      near("--push", "", "Built images are distributed to nodes without a registry."),
      none(
        "-t|--tag|--target|--platform=VALUE",
        "Builds and their names are defined by `build` and `image` in the Compose file.",
      ),
    ],
  },
  {
    commands: ["config"],
    aliases: [
      near(
        "--volumes|--profiles|--networks|--no-interpolate",
        "",
        "The whole project is shown, as it would be deployed.",
      ),
    ],
  },
  { commands: ["config", "export"], aliases: [same("-o|--output=yaml", "")] },
  {
    commands: ["inspect", "node inspect"],
    aliases: [
      same("--pretty|--verbose", ""),
      near("-f=TEMPLATE", "--json", "Output is a table or JSON."),
    ],
  },
  {
    commands: ["pull"],
    aliases: [same("-q|--quiet|--ignore-buildable", "")],
  },
  {
    commands: ["plan"],
    aliases: [
      none("--remove-orphans|--prune", "To preview the removals, use up with --dry-run."),
      none("--build", "A plan compares images as they were last built. Run `skein build` first."),
    ],
  },
  {
    commands: ["rollout status"],
    aliases: [
      same("-w|--watch", ""),
      same("--timeout=TIME", "--wait TIME"),
      none("--watch=false", "It always waits. For the current status, use inspect."),
      none("--revision=N", "It follows the newest revision, and fails if another supersedes it."),
    ],
  },
  {
    commands: ["rollback"],
    aliases: [same("--to-revision=0", ""), same("--to-revision=N", "--to N")],
  },
  {
    commands: ["node drain"],
    aliases: [
      same("--ignore-daemonsets|--delete-emptydir-data", ""),
      same("--timeout=TIME", "--wait TIME"),
    ],
  },
  { commands: ["node drain", "node resume", "node uncordon"], aliases: [same("--yes", "")] },
  {
    commands: ["node drain"],
    aliases: [
      near("--force", "", "Tasks are always moved as in a rolling update."),
      none(
        "--dry-run",
        "To preview where its tasks would go, use plan with --kill and the node's name.",
      ),
    ],
  },
  {
    commands: ["ps"],
    aliases: [
      near("-s|--size|--latest", "", "There is one list of all tasks, and it has no sizes."),
    ],
  },
  {
    commands: ["restart", "rm"],
    aliases: [none("-A|--all-namespaces", "This works on one namespace at a time.")],
  },
  { commands: ["node label"], aliases: [same("--overwrite", "")] },
  {
    commands: ["registry login"],
    aliases: [
      near(
        "-p|--password=PASSWORD",
        "--password-stdin",
        "Every user of the host can read a command's arguments.",
      ),
    ],
  },
  {
    commands: ["version"],
    aliases: [same("--client", ""), near("--short", "--json", "Use JSON in scripts.")],
  },
  {
    aliases: [
      same("--format=json", "--json"),
      same("--format=table", ""),
      same("--no-color|--no-ansi|--no-trunc|--compatibility", ""),
      same("--ansi|--progress=WHEN", ""),
      near("--format=TEMPLATE", "--json", "Output is a table or JSON."),
      near(
        "-o|--output=yaml|name|jsonpath=PATH|go-template=TEXT|custom-columns=LIST",
        "--json",
        "Output is a table or JSON.",
      ),
      none(
        "--dry-run",
        "This command has no dry run. On a terminal, commands that delete services or data ask first.",
      ),
      none("-l|--selector=LABEL", "Services are chosen by name or by namespace, not by label."),
      none("-c=CONTEXT", "For Docker's context flag, write --context."),
      none("-H|--kubeconfig|--server|--address=WHERE", hostNote),
      none(
        "--project-directory=DIR",
        "The project's folder is that of the first file, which -f names.",
      ),
    ],
  },
];
