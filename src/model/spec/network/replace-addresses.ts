import type { TaskTemplate } from "../service-spec.ts";
import { mapStrings } from "../templates/swarm-templates.ts";
import type { NetworkAttachment } from "./network-spec.ts";

/**
 * A manifest may set static addresses (`ipv4_address`, `ipam`) and pass them to its programs. The
 * cluster allocates its own stable addresses, and substitutes them in the container's settings.
 */

const addressOrSubnet = /(?<![\w.])\d{1,3}(?:\.\d{1,3}){3}(?:\/(?:[12]?\d|3[01])\b)?(?!\.?\w)/g;

/** Replaces addresses and subnets in the environment, command, entrypoint and engine options. */
export function replaceAddresses(
  template: TaskTemplate,
  replace: (written: string) => string | undefined,
): TaskTemplate {
  const { environment, command, entrypoint, engine } = template;
  const replaced = mapStrings({ environment, command, entrypoint, engine }, (text) =>
    text.replace(addressOrSubnet, (written) => replace(written) ?? written),
  );
  return { ...template, ...replaced };
}

/**
 * Returns the subnet to replace with the cluster's range. A subnet usually defines trusted clients,
 * so the substitution is safe only if the service is on no other network.
 */
export function soleSubnet(attachments: readonly NetworkAttachment[] = []): string | undefined {
  return attachments.length === 1 ? attachments[0]?.subnet : undefined;
}
