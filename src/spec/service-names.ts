import type { CompiledService } from "./compile-service.ts";
import type { Diagnostics } from "./diagnostics.ts";
import type { PodGroup } from "./pod-groups.ts";
import type { Position } from "./service-spec.ts";

type Member = {
  readonly name: string;
  readonly compiled: CompiledService;
  readonly diagnostics: Diagnostics;
};

/** How the names of variables and options end whose value is a host. */
const hostWord =
  /(?:host(?:name)?|addr(?:ess)?|server|url|uri|endpoint|broker|gateway|peer|node|seed)s?(?:$|[^a-z])|(?:replica|slave)of/i;
/** `http://NAME`, `postgres://user:secret@NAME`. */
const inUrl = /\/\/(?:[^/@\s]*@)?([a-z\d][\w.-]*)/gi;
/** `NAME:5432`; what is lower is rather the version of an image. */
const withPort = /(?<![\w./:-])([a-z\d][\w.-]*)[: ](\d{2,5})(?![\w.])/gi;
const minPort = 80;
/** `host=NAME`, as database drivers have it. */
const inPair = /(?:host|server|data source|address|addr)=([a-z\d][\w.-]*)/gi;

/** More of one service nobody reads. */
const maxLabels = 5;

/**
 * Says where a service relies on the name of another one to find it: no container can yet.
 * Whatever else such a value says is not repeated.
 */
export function noticeServiceNames(members: readonly Member[], pods: readonly PodGroup[]): void {
  const known = new Map(members.flatMap((each) => namesOf(each).map((name) => [name, each])));
  for (const member of members) {
    const { compiled, diagnostics } = member;
    const own = new Set(compiled.spec.template.engine?.extraHosts?.map(({ host }) => host));
    const found = new Map<string, { readonly names: Set<string>; readonly position: Position }>();
    const pod = pods.find((each) => each.members.includes(member.name))?.members ?? [];
    let isWithinPod = true;
    for (const { label, hosts, position } of said(compiled)) {
      for (const host of hosts) {
        const target = known.get(host);
        // Under `tasks.` a service looks for its other replicas.
        const isItself = target === member && !host.startsWith("tasks.");
        if (target === undefined || isItself || own.has(host)) continue;
        const entry = found.get(label) ?? { names: new Set(), position };
        entry.names.add(host);
        isWithinPod &&= target !== member && pod.includes(target.name);
        found.set(label, entry);
      }
    }
    const [first] = found.values();
    if (first === undefined) continue;
    const list = [...found].slice(0, maxLabels).map(([label, { names }]) => {
      return `\`${label}\` names ${[...names].map((name) => `\`${name}\``).join(" and ")}`;
    });
    if (found.size > list.length) list.push(`${found.size - list.length} more do so`);
    diagnostics.notice(
      first.position,
      `containers do not find other services by name yet, but ${list.join(", ")}`,
      isWithinPod
        ? "these are in one pod: write `localhost`"
        : "put them into one pod (`x-pod`) and write `localhost`, or publish a port, which is then open to all, and name a machine",
    );
  }
}

/** By which Compose or Swarm would let others find a service. */
function namesOf({ name, compiled: { section, spec } }: Member): readonly string[] {
  const aliases = section.references("networks").flatMap((on) => on.section.texts("aliases"));
  const others = [section.text("container_name"), section.text("hostname")];
  const own = [name, `${spec.namespace}_${name}`].flatMap((each) => [each, `tasks.${each}`]);
  return [
    ...own,
    ...others.filter((each) => each !== undefined),
    ...aliases.map(({ text }) => text),
  ];
}

type Said = {
  readonly label: string;
  readonly hosts: readonly string[];
  readonly position: Position;
};

function said({ section, spec }: CompiledService): readonly Said[] {
  const { environment, command = [], entrypoint = [], healthCheck } = spec.template;
  const check = healthCheck?.test.kind === "command" ? healthCheck.test.argv : [];
  const written = section.pairs("environment");
  const variables = Object.entries(environment).map(([name, value]) => ({
    label: name,
    hosts: [...hostsIn(value), ...(hostWord.test(name) ? value.split(/[\s,;]+/) : [])],
    position: written.get(name)?.position ?? section.positionOf("env_file"),
  }));
  const words = Object.entries({ entrypoint, command, healthcheck: check }).map(([key, argv]) => ({
    label: key,
    hosts: argv.flatMap((word, index) => {
      const option = argv[index - 1] ?? "";
      const isHost = option === "-h" || (option.startsWith("-") && hostWord.test(option));
      return [...hostsIn(word), ...(isHost ? [word] : [])];
    }),
    position: section.positionOf(key),
  }));
  return [...variables, ...words];
}

function hostsIn(text: string): readonly string[] {
  return [
    ...[...text.matchAll(inUrl)].map(([, host = ""]) => host),
    ...[...text.matchAll(withPort)]
      .filter(([, , port]) => Number(port) >= minPort)
      .map(([, host = ""]) => host),
    ...[...text.matchAll(inPair)].map(([, host = ""]) => host),
  ];
}
