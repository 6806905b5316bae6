import type { DeployContext } from "../../../api/client/deploy-context.ts";
import { messageOf } from "../../../lib/index.ts";
import { loginName, registryOf } from "../../../model/spec/images/registry-login.ts";
import {
  containerImages,
  containersOf,
  type Manifest,
  neverPulls,
  parseImageFingerprint,
} from "../../../model/spec/index.ts";
import { findDockerLogin } from "./docker-logins.ts";
import { storeLogin } from "./store-login.ts";

/**
 * Stores the user's credentials in the cluster, only for the registries that these services pull
 * from. Failures are warnings, since the images may be public.
 */
export async function uploadRegistryLogins(
  context: DeployContext,
  { namespace, services }: Pick<Manifest, "namespace" | "services">,
): Promise<void> {
  const pulled = services
    .flatMap(({ template }) => containersOf(template))
    .flatMap(({ template }) => (neverPulls(template.pullPolicy) ? [] : containerImages(template)))
    .filter((image) => !image.startsWith("/") && parseImageFingerprint(image) === undefined);
  for (const registry of new Set(pulled.map(registryOf))) {
    try {
      const login = await findDockerLogin(context, registry);
      if (login === undefined) continue;
      const { isNew } = await storeLogin(context, loginName(registry, namespace), login, {
        goesWithUsers: true,
      });
      if (isNew)
        context.note(
          `Your credentials for ${registry} are stored encrypted while services of ${namespace} use them.\nTo renew them without a deploy: skein registry login ${registry} -n ${namespace}\n`,
        );
    } catch (error) {
      context.signal.throwIfAborted();
      context.note(
        `warning: cannot send the credentials for ${registry} to the cluster: ${messageOf(error)}\nIf pulls fail, store them with: skein registry login ${registry}\n`,
      );
    }
  }
}
