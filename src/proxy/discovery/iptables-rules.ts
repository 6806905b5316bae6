import { sealedSubnets, type Wiring } from "./wiring.ts";

/** In the order in which they are written: a new container has its doors before it is refused any. */
export const tables = ["mangle", "nat", "filter"] as const;
export type Table = (typeof tables)[number];

/** Rules by the name of their chain. */
export type Chains = ReadonlyMap<string, readonly string[]>;
export type Ruleset = Readonly<Record<Table, Chains>>;

/**
 * The chain of each table that all daemons of a machine share. It leads to the `FIRST` chain of
 * each, and then to the `LAST` of each: those deal with what no daemon has claimed.
 */
export const sharedChain = "SKEIN";

/** A name has room for 28 characters: six are left for the part. */
export function chainName(resolver: string, part: string): string {
  return `${sharedChain}-${resolver}-${part}`;
}

/** The resolver address after which a chain is named. */
export function ownerOf(chain: string): string | undefined {
  return /^SKEIN-([\d.]+)-\w+$/.exec(chain)?.[1];
}

type Parts = Readonly<Record<string, readonly string[]>>;
type Namer = (part: string) => string;

const isNew = "-m conntrack ! --ctstate ESTABLISHED,RELATED";
const isUntranslated = `${isNew},DNAT`;

/** The chains of one daemon. They let nothing in that the machine's own firewall keeps out. */
export function iptablesRules(wiring: Wiring): Ruleset {
  const chain: Namer = (part) => chainName(wiring.resolver, part);
  const named = (parts: Parts) =>
    new Map(Object.entries(parts).map(([part, rules]) => [chain(part), rules]));
  return {
    mangle: named(separating(wiring, chain)),
    nat: named(translating(wiring, chain)),
    filter: named(refusing(wiring, chain)),
  };
}

/** Only what may pass is translated: a reset that is sent after a translation reaches nobody. */
function translating({ range, resolver, bridges, doors, circles }: Wiring, chain: Namer): Parts {
  const served = new Set(doors.map(({ address }) => address));
  const toDoors = (address: string) => `-d ${address} -j ${chain("DOORS")}`;
  return {
    FIRST: [
      `-o lo ${toDoors(range)}`,
      ...bridges.map((bridge) => `-i ${bridge} -d ${range} -j ${chain("BRIDGE")}`),
    ],
    BRIDGE: [toDoors(resolver), ...byCircle(circles, chain)],
    ...Object.fromEntries(
      circles.map(({ addresses }, index) => [
        `C${index}`,
        addresses.filter((address) => served.has(address)).map(toDoors),
      ]),
    ),
    DOORS: doors.map(
      ({ address, protocol, port, listener }) =>
        `-d ${address} -p ${protocol} --dport ${port} -j DNAT --to-destination :${listener}`,
    ),
    // Docker would take the range for addresses of the machine, at which it publishes ports.
    LAST: [`-d ${range} -j ACCEPT`],
  };
}

/** What comes to the machine itself. */
function refusing(wiring: Wiring, chain: Namer): Parts {
  const { range, bridges, doors, containers } = wiring;
  const refuse = `-j ${chain("REFUSE")}`;
  const listeners = new Set(
    doors.flatMap(({ protocol, listener }) => (protocol === "tcp" ? listener : [])),
  );
  return {
    FIRST: [`${isUntranslated} -j ${chain("NEW")}`],
    NEW: [
      `-d ${range} -p icmp -j RETURN`,
      ...[...listeners].map((port) => `! -d ${range} -p tcp --dport ${port} ${refuse}`),
      `-i lo -d ${range} ${refuse}`,
      ...bridges.map((bridge) => `-i ${bridge} -j ${chain("BRIDGE")}`),
    ],
    BRIDGE: [
      ...containers.map(
        ({ address, isInternal }) => `-s ${address} -g ${chain(isInternal ? "REFUSE" : "RANGE")}`,
      ),
      ...sealedSubnets(wiring).map((subnet) => `-s ${subnet} ! -d ${range} -j DROP`),
    ],
    RANGE: [`-d ${range} ${refuse}`],
    REFUSE: [
      // A stray packet of a connection must not bring a reset on it.
      "-m conntrack --ctstate INVALID -j RETURN",
      "-p tcp -j REJECT --reject-with tcp-reset",
      "-j REJECT",
    ],
    LAST: [
      // People try a name with `ping`.
      ...["lo", ...bridges].map((inside) => `-i ${inside} -p icmp -j RETURN`),
      // A container that is not known yet sends its first packet again.
      `-d ${range} ${isUntranslated} -j DROP`,
    ],
  };
}

/** What passes through the machine. Not in `filter`, where Docker puts itself first at each start. */
function separating(wiring: Wiring, chain: Namer): Parts {
  const { bridges, subnets, containers, circles, expects } = wiring;
  const internal = new Set(
    containers.flatMap(({ address, isInternal }) => (isInternal ? address : [])),
  );
  const ofCircles = circles.map(({ members, neighbours }, index) => {
    const rules = [
      ...neighbours.map((neighbour) => `-d ${neighbour} -j RETURN`),
      ...members.filter((member) => internal.has(member)).map((member) => `-s ${member} -j DROP`),
      `-j ${chain("APART")}`,
    ];
    return [`C${index}`, rules] as const;
  });
  return {
    FIRST: [
      "-m conntrack --ctdir REPLY -j RETURN",
      ...bridges.map((bridge) => `-i ${bridge} -j ${chain("BRIDGE")}`),
    ],
    BRIDGE: [
      ...byCircle(circles, chain),
      ...sealedSubnets(wiring).map((subnet) => `-s ${subnet} ${isNew} -j DROP`),
      ...(expects === undefined ? [] : [`${isNew} -j ${chain("APART")}`]),
    ],
    ...Object.fromEntries(ofCircles),
    APART: [
      // A port that Docker publishes is open to all.
      "-m conntrack --ctstate DNAT -j RETURN",
      ...containers.map(({ address }) => `-d ${address} -j DROP`),
      ...(expects === undefined ? [] : subnets.map((subnet) => `-d ${subnet} ${isNew} -j DROP`)),
    ],
    LAST: [],
  };
}

/** Members do not come back for the rules that follow. */
function byCircle(circles: Wiring["circles"], chain: Namer): readonly string[] {
  return circles.flatMap(({ members }, index) =>
    members.map((member) => `-s ${member} -g ${chain(`C${index}`)}`),
  );
}
