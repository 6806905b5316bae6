import type { HookContext } from "./context.ts";
import { startDelivery } from "./delivery.ts";
import { startScaleIn } from "./scale-in.ts";
import { startScaleOut } from "./scale-out.ts";

/** Runs on the leader. They coordinate only through the hook's status. */
export function startHookControllers(context: HookContext): AsyncDisposable {
  const running = new AsyncDisposableStack();
  for (const start of [startDelivery, startScaleOut, startScaleIn]) running.use(start(context));
  return running;
}
