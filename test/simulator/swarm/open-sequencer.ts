/** Starts a sequencer on a world's first client, for a run that uses no promises. */
import { sleepOf } from '../../../lib/core/base/time.ts';
import { Sequencer } from '../../../lib/maps/sequencer/sequencer.ts';
import type { SharedRun } from '../../../lib/simulator/model-host/checkers/checked-run.ts';
import { VoidedFiles } from '../../../lib/simulator/model-host/world/voided-files.ts';
import { itemCacheOf } from '../plan/item-cache.ts';

export function openSequencer({
  world,
  plan,
  sometimes,
  buggify,
}: Pick<SharedRun, 'world' | 'plan' | 'sometimes' | 'buggify'>): Sequencer {
  const client = world.clients[0]!;
  const countRecalled = client.countRecalled.bind(client);
  // A caller could not wait for the promise with which the client yields.
  client.countRecalled = (...hits) => {
    void countRecalled(...hits);
    return null;
  };
  return new Sequencer({
    saveVoided: new VoidedFiles(world).save,
    client,
    time: {
      get nowMs() {
        return world.nowMs;
      },
      get wallMs() {
        return world.wallMs;
      },
      sleep: sleepOf((durationMs, task) => world.at(world.nowMs + durationMs, task)),
    },
    ring: world.ring,
    replication: world.config.replication,
    limits: world.config.limits,
    ...itemCacheOf(plan),
    probe: { sometimes, buggify },
    onSharedCommit: (itemCount) => {
      sometimes('maps: changes of one item share a write', itemCount === 1);
      sometimes('maps: changes of several items share a transaction', itemCount > 1);
    },
  });
}
