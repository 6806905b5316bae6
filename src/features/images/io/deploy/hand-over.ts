import type { DeployContext } from "../../../../api/client/deploy-context.ts";
import { messageOf } from "../../../../lib/index.ts";
import { loginName, registryOf } from "../../../../model/spec/images/registry-login.ts";
import {
  containersOf,
  fingerprintIn,
  imagesOfContainer,
  type Manifest,
  neverPulls,
} from "../../../../model/spec/index.ts";
import { dockerLoginFor } from "./docker-logins.ts";
import { storeLogin } from "./store-login.ts";

/**
 * Gives the cluster this user's logins to the registries that these services pull from, and to no
 * others. What goes wrong is a warning: their images may well be had without.
 */
export async function handOverLogins(
  context: DeployContext,
  { namespace, services }: Pick<Manifest, "namespace" | "services">,
): Promise<void> {
  const pulled = services
    .flatMap(({ template }) => containersOf(template))
    .flatMap(({ template }) => (neverPulls(template.pullPolicy) ? [] : imagesOfContainer(template)))
    .filter((image) => !image.startsWith("/") && fingerprintIn(image) === undefined);
  for (const registry of new Set(pulled.map(registryOf))) {
    try {
      const login = await dockerLoginFor(context, registry);
      if (login === undefined) continue;
      const { isNew } = await storeLogin(context, loginName(registry, namespace), login, {
        goesWithUsers: true,
      });
      if (isNew)
        context.note(
          `Your login to ${registry} is kept, sealed, while services of ${namespace} use it.\n`,
        );
    } catch (error) {
      context.signal.throwIfAborted();
      context.note(`warning: no login to ${registry} is handed over: ${messageOf(error)}\n`);
    }
  }
}
