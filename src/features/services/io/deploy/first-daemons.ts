import { type DeployContext, DeployError } from "../../../../api/client/deploy-context.ts";
import {
  needsNames,
  newerSetting,
  type ServiceSpec,
  withoutNames,
  withoutStorageHints,
} from "../../../../model/spec/index.ts";

/**
 * The services as the daemon that is asked can take them. One of version 0.1 would refuse a
 * network in the words of its schema, and take a UDP port without serving it.
 */
export async function fittedToDaemon(
  context: DeployContext,
  wanted: readonly ServiceSpec[],
): Promise<ServiceSpec[]> {
  if (!wanted.some(needsNames) && newerSetting(wanted) === undefined) return [...wanted];
  const { version, node } = await context.client.call("status", { signal: context.signal });
  if (!version.startsWith("0.1.")) return [...wanted];
  const specs = withoutNames(wanted.map(withoutStorageHints));
  const daemon = `${node.name} runs Skein ${version}`;
  if (specs === undefined) {
    throw new DeployError(
      "conflict",
      `${daemon}, which cannot keep services apart, and has neither \`network_mode\` nor UDP ports on every node. Upgrade all machines first.`,
    );
  }
  const setting = newerSetting(specs);
  if (setting !== undefined) {
    throw new DeployError(
      "conflict",
      `${setting} is too new: ${daemon}. Upgrade all machines first.`,
    );
  }
  if (!wanted.some(needsNames)) return specs;
  context.note(
    `warning: ${daemon}, so networks and names are left out. Upgrade all machines, and submit this again.\n`,
  );
  return specs;
}
