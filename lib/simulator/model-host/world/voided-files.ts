/** The simulated files in which the values that crash recovery has voided are saved (`fence-sweep.ts`). */
import type { ClusterEvent } from '../../../cluster/events.ts';
import { describeVoided, formatVoided } from '../../../cluster/voided-values.ts';
import type { Steps } from '../../../core/base/steps.ts';
import { RingletError } from '../../../core/errors.ts';
import type { LocatedWrite } from '../../../maps/contract/format/item.ts';
import type { SaveVoided } from '../../../maps/sequencer/recovery/fences/fence-sweep.ts';
import type { World } from './world.ts';

export class VoidedFiles {
  /** The content of each file, by its name. */
  readonly contents = new Map<string, string>();
  private readonly world: World;
  private readonly onSaved: (event: ClusterEvent) => void;

  constructor(world: World, onSaved: (event: ClusterEvent) => void = () => {}) {
    this.world = world;
    this.onSaved = onSaved;
  }

  readonly save: SaveVoided = (writes) => this.write(writes);

  private *write(writes: readonly LocatedWrite[]): Steps<void> {
    const { world, contents } = this;
    const node = world.nodes.find((one) => !world.disk(one).isFull);
    if (node === undefined) {
      const problem = 'the values that a fence has voided cannot be saved on a full disk';
      throw new RingletError('RINGLET_UNAVAILABLE', problem, { definite: true });
    }
    const [file, count] = [`voided-${contents.size + 1}.jsonl`, writes.length];
    contents.set(file, formatVoided(writes));
    const detail = describeVoided(file, count);
    this.onSaved({ type: 'voided', node: world.nameOf(node), file, count, detail });
  }
}
