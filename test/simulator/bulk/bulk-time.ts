/** The clock of a bulk run. The simulation pauses at the end of each sleep, so that its caller resumes at that instant. */
import type { HostTime } from '../../../lib/core/base/time.ts';
import type { VirtualTime } from '../../../lib/simulator/model-host/virtual-time.ts';
import type { World } from '../../../lib/simulator/model-host/world/world.ts';

export function timeOf(world: World, virtual: VirtualTime): HostTime {
  return {
    get nowMs() {
      return world.nowMs;
    },
    get wallMs() {
      return world.wallMs;
    },
    sleep: (durationMs) =>
      new Promise((resolve) => {
        world.at(world.nowMs + durationMs, () => {
          virtual.recordCompletion();
          resolve();
        });
      }),
  };
}
