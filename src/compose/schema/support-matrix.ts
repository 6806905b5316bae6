// Generates the manifest reference page from the key table.

import { describeType, type KeySchema, type SectionName } from "./key-schema.ts";
import { keyTable } from "./key-table.ts";

/** Section headings, in display order. */
const chapters: readonly (readonly [SectionName, string])[] = [
  ["top", "Top level"],
  ["include", "Entries of `include`"],
  ["service", "Services: `services.NAME`"],
  ["extends", "`extends`"],
  ["env_file", "Entries of `env_file`"],
  ["port", "Entries of `ports`"],
  ["mount", "Entries of `volumes` of a service"],
  ["bind", "`bind` of a mount"],
  ["mount_volume", "`volume` of a mount"],
  ["mount_image", "`image` of a mount"],
  ["mount_tmpfs", "`tmpfs` of a mount"],
  ["device", "Entries of `devices`"],
  ["build", "`build`"],
  ["build_secret", "Entries of `build.secrets`"],
  ["ulimit", "Entries of `ulimits`"],
  ["logging", "`logging`"],
  ["blkio_config", "`blkio_config`"],
  ["blkio_weight", "Entries of `blkio_config.weight_device`"],
  ["blkio_rate", "Rates of `blkio_config`"],
  ["ingress", "Entries of `x-ingress`"],
  ["redirect", "`redirect` of a route"],
  ["rate_limit", "`rate_limit` of a route"],
  ["forward_auth", "`forward_auth` of a route"],
  ["hsts", "`hsts` of a route"],
  ["healthcheck", "`healthcheck`"],
  ["x-healthcheck", "`x-healthcheck`"],
  ["hook", "Entries of `post_start` and `pre_stop`"],
  ["depends_on", "Entries of `depends_on`"],
  ["deploy", "`deploy`"],
  ["update_config", "`deploy.update_config`"],
  ["rollback_config", "`deploy.rollback_config`"],
  ["restart_policy", "`deploy.restart_policy`"],
  ["resources", "`deploy.resources`"],
  ["limits", "`deploy.resources.limits`"],
  ["reservations", "`deploy.resources.reservations`"],
  ["device_request", "Entries of `gpus` and of reserved `devices`"],
  ["generic_resource", "Entries of `generic_resources`"],
  ["discrete_resource", "`discrete_resource_spec`"],
  ["placement", "`deploy.placement`"],
  ["preference", "Entries of `deploy.placement.preferences`"],
  ["x-placement", "`x-placement`"],
  ["x-update", "`x-update`"],
  ["x-balance", "`x-balance`"],
  ["x-autoscale", "`x-autoscale`"],
  ["x-failover", "`x-failover`"],
  ["x-schedule", "`x-schedule`"],
  ["x-job", "`x-job`"],
  ["x-network", "`x-network`"],
  ["network", "Networks: `networks.NAME`"],
  ["attachment", "Entries of `networks` of a service"],
  ["external", "`external` of a network, volume, config or secret"],
  ["volume", "Volumes: `volumes.NAME`"],
  ["x-export", "`x-export` of a volume"],
  ["x-copies", "`x-copies` of a volume"],
  ["x-snapshots", "`x-snapshots` of a volume"],
  ["x-backup", "`x-backup` of a volume"],
  ["value_use", "Entries of `configs` and `secrets` of a service"],
  ["config", "Configs: `configs.NAME`"],
  ["secret", "Secrets: `secrets.NAME`"],
];

const preface = `# The manifest

A manifest is a file of the [Compose Specification](https://github.com/compose-spec/compose-spec/blob/main/spec.md).
This page is generated from the parser's key table.

- **Unknown keys are errors**, and the message suggests the closest valid key.
- **Keys and values of the specification that Skein does not support yet are errors** too, so nothing is silently dropped. \`--allow-ignored\` lists them and continues without them.
- **Keys that protect data or access are never ignored**, such as another container's network or a different isolation technology.
- Keys that are harmless to ignore are accepted, with a notice.
- Keys that start with \`x-\` are accepted everywhere. Those that this page does not list have no effect.
  \`skein config\` and \`skein export\` preserve those of the top level, of a service, and of its
  \`deploy\` (with \`resources\`), \`healthcheck\` and \`logging\`; others get a notice.
- As in Docker, \`yes\`, \`no\`, \`on\` and \`off\` are booleans, and 0 means unset for limits and health check timings.
- Anchors, aliases and \`<<\` work.
- Files are UTF-8. A file is at most 1 MiB; a project has at most 100 files and 1000 services, and
  holds at most 100000 values and 16 MiB after expanding aliases and \`extends\`.
- Editors can validate a manifest with the [JSON Schema](manifest.schema.json), generated from the same table.

## Variables

In every value, \`$NAME\` and \`\${NAME}\` are replaced by an environment variable. An unset variable becomes an empty string, with a warning. \`$$\` is a literal dollar sign.

| Syntax | Result |
|---|---|
| \`\${NAME:-default}\` | the default when the variable is not set or empty |
| \`\${NAME-default}\` | the default when the variable is not set |
| \`\${NAME:?message}\` | an error when the variable is not set or empty |
| \`\${NAME?message}\` | an error when the variable is not set |
| \`\${NAME:+other}\` | the other text when the variable is set and not empty |
| \`\${NAME+other}\` | the other text when the variable is set |

Defaults may contain variables. Variables that the environment does not have are looked up in
the file \`.env\` beside the first manifest, or in the files that \`--env-file\` names.
\`COMPOSE_PROJECT_NAME\` is the namespace, \`COMPOSE_PROFILES\` does what \`--profile\` does, and
\`COMPOSE_FILE\` names the manifests where \`-f\` does not, with \`COMPOSE_PATH_SEPARATOR\` (\`:\`) between
them. They may be set in \`.env\`, too.

## Several files

Later files override earlier ones. Maps merge and lists append; any other value, \`command\`,
\`entrypoint\` and \`healthcheck.test\` are replaced. In a list, a port, mount, device, config or secret replaces the matching item of an earlier file, and a host's addresses replace its earlier ones.
\`logging\` is replaced as a whole if its driver differs. \`!reset\` before a value removes the key, and
\`!override\` replaces it instead of merging. \`extends\` merges a service over another by the same rules.
Paths are relative to the directory of the first file; in an included or extended file, to that file's directory.

## Units

Durations are numbers with a unit: \`500ms\`, \`10s\`, \`1m30s\`, \`1h\`, \`1d\`. Amounts of memory are numbers
with \`b\`, \`k\`, \`M\`, \`G\` or \`T\`, each 1024 times the one before.
`;

/** Returns the reference as Markdown. */
export function renderSupportMatrix(): string {
  const described = chapters.map(([name, heading]) =>
    describeSection(heading, Object.entries(keyTable[name])),
  );
  return [preface, ...described].join("\n");
}

function describeSection(heading: string, keys: readonly (readonly [string, KeySchema])[]): string {
  const lines = [`## ${heading}`, ""];
  const rows = keys.flatMap(([key, schema]) =>
    schema.status === "supported" ? [formatSupportedRow(key, schema)] : [],
  );
  if (rows.length > 0) {
    lines.push("| Key | Value | Example | Meaning |", "|---|---|---|---|", ...rows, "");
  }
  lines.push(...formatUnsupportedList("Accepted without effect", keys, "no-effect"));
  lines.push(...formatUnsupportedList("Not supported yet", keys, "not-yet"));
  lines.push(
    ...formatUnsupportedList("Not supported yet, and never ignored", keys, "never-ignored"),
  );
  return lines.join("\n");
}

function formatSupportedRow(
  key: string,
  schema: Extract<KeySchema, { status: "supported" }>,
): string {
  const cells = [`\`${key}\``, describeType(schema.type), `\`${schema.example}\``, schema.note];
  return `| ${cells.map((cell) => cell.replaceAll("|", "\\|")).join(" | ")} |`;
}

function formatUnsupportedList(
  title: string,
  keys: readonly (readonly [string, KeySchema])[],
  status: KeySchema["status"],
): readonly string[] {
  const chosen = keys.filter(([, schema]) => schema.status === status);
  if (chosen.length === 0) return [];
  const items = chosen.map(
    ([key, schema]) => `- \`${key}\`: ${schema.note}${formatAccepted(schema)}`,
  );
  return [`${title}:`, "", ...items, ""];
}

function formatAccepted(schema: KeySchema): string {
  const defaults =
    schema.status === "supported" ? [] : schema.defaults.filter((each) => each !== "");
  if (defaults.length === 0) return "";
  return ` Accepted: ${defaults.map((each) => `\`${each}\``).join(", ")}.`;
}
