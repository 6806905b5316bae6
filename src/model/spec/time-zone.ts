// The time zones that a schedule may name: those of IANA, and the aliases of ICU, such as `PST`.

/** The successors of ICU's `SystemV/` zones with DST, by their hours behind UTC. */
const systemVZones: Readonly<Record<string, string>> = {
  4: "America/Halifax",
  5: "America/New_York",
  6: "America/Chicago",
  7: "America/Denver",
  8: "America/Los_Angeles",
  9: "America/Anchorage",
};

/** Keyed in lower case, so that its size is bounded by the number of zones. */
const resolved = new Map<string, string>([["utc", "UTC"]]);

/** Whether this host knows the time zone. */
export function isTimeZone(name: string): boolean {
  if (!/^[A-Za-z][\w+/-]{0,63}$/.test(name)) return false;
  try {
    resolveTimeZone(name);
    return true;
  } catch {
    return false;
  }
}

/**
 * Returns the zone's IANA name, since Temporal accepts no other.
 * @throws RangeError if this host does not know the zone.
 */
export function resolveTimeZone(name: string): string {
  return resolved.getOrInsertComputed(name.toLowerCase(), () => {
    const { timeZone } = new Intl.DateTimeFormat("en-US", { timeZone: name }).resolvedOptions();
    const [, hours, summerName] = /^SystemV\/[A-Z]+(\d+)([A-Z]+)?$/.exec(timeZone) ?? [];
    if (hours === undefined) return timeZone;
    return (summerName && systemVZones[hours]) ?? `Etc/GMT+${hours}`;
  });
}
