import type { ContainerPauses } from "../../../src/agent/runtime/container-pauses.ts";

/** Pauses nothing. A test writes in `onPause` what its database has written last. */
export class FakePauses implements ContainerPauses {
  count = 0;
  isActive = false;
  isPossible = true;
  /** Whether a pause lasts until it is disposed. */
  holds = true;
  pausedIds: readonly string[] = [];
  onPause = () => {};
  onResume = () => {};

  canPause = () => this.isPossible;
  listProcesses = async () => [process.pid];
  overlaps = () => false;

  pause: ContainerPauses["pause"] = async (containers) => {
    this.count += 1;
    this.isActive = true;
    this.pausedIds = containers.map(({ id }) => id);
    this.onPause();
    let isFirstLook = true;
    return {
      isHeld: () => {
        const isHeld = this.holds || isFirstLook;
        isFirstLook = false;
        return isHeld;
      },
      [Symbol.asyncDispose]: async () => {
        this.isActive = false;
        this.onResume();
      },
    };
  };
}
