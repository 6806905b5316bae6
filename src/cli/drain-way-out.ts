import type { NodeDetail, ServiceView, VolumeView } from "../api/index.ts";
import { saveCommand } from "./save-volume.ts";
import type { Session } from "./session.ts";

/** What helps the tasks that a drain cannot move. No room helps one whose data lies there. */
export async function wayOut(session: Session, { pending }: NodeDetail): Promise<string> {
  const { client, signal } = session;
  const held = pending.map((reason) => /the data of volume (\S+) is on /.exec(reason)?.[1]);
  const volumes = [...new Set(held.filter((each) => each !== undefined))];
  if (volumes.length === 0) return "It moves when there is room. ";
  const copies = await client.call("listVolumes", { signal }).then(
    (list) => list.volumes.filter(({ name }) => volumes.includes(name)),
    () => [],
  );
  const services = await client.call("listServices", { query: {}, signal });
  const leftOn = (machine: string) =>
    copies.filter(({ node, status }) => node === machine && status === "left");
  // First a machine on which no copy would have to go.
  const [target] = (await client.call("listNodes", { signal }))
    .filter(({ status, eligibility }) => status === "ready" && eligibility === "active")
    .sort((a, b) => leftOn(a.name).length - leftOn(b.name).length || a.tasks - b.tasks)
    .map(({ name }) => name);
  const copyOf = (volume: string, target: string) => {
    const bound = constrainedUser(volume, copies, services);
    if (bound !== undefined)
      return `${bound} has placement constraints: take a machine that meets them, or change them first. Then: skein volume copy ${volume} --to NODE\n`;
    return leftOn(target).some(({ name }) => name === volume)
      ? `${target} has another copy, perhaps with newer data. To save that one: ${saveCommand(session, volume, target)}\n` +
          `To delete it, and move this one there: skein volume copy ${volume} --to ${target} --replace\n`
      : `To move it: skein volume copy ${volume} --to ${target}\n`;
  };
  const moves =
    target === undefined
      ? ["No other machine could take that now.\n"]
      : volumes.map((volume) => copyOf(volume, target));
  const rest = held.includes(undefined) ? "The others move when there is room. " : "";
  return `A task stays where the data of its volume is.\n${moves.join("")}${rest}`;
}

/** A service that uses the volume, and cannot follow it to just any machine. */
function constrainedUser(
  volume: string,
  copies: readonly VolumeView[],
  services: readonly ServiceView[],
): string | undefined {
  const users = copies.filter(({ name }) => name === volume).flatMap((each) => each.services);
  return services
    .filter(({ spec }) => spec.placement.constraints.length > 0)
    .map(({ namespace, name }) => `${namespace}/${name}`)
    .find((key) => users.includes(key));
}
