/**
 * Saves and reports the values that crash recovery has voided. They go into the directory of the first node whose disk
 * accepts them, so one full or hanging disk does not keep them from being saved.
 */
import { describeVoided, formatVoided } from '../../lib/cluster/voided-values.ts';
import { messageOf, quote, RingletError } from '../../lib/core/errors.ts';
import type { LocatedWrite } from '../../lib/maps/contract/format/item.ts';
import { isHanging } from '../storage/directory/disk-probes.ts';
import { listVoidedFiles, writeVoidedFile } from '../storage/directory/voided-files.ts';
import { hostTime } from '../system/host-time.ts';
import type { HostParts } from './host-state.ts';

type VoidedParts = Pick<HostParts, 'directory' | 'phase' | 'nodes' | 'onEvent'>;

export class HostVoided {
  private readonly parts: VoidedParts;

  constructor(parts: VoidedParts) {
    this.parts = parts;
  }

  /** Implements `SaveVoided`. */
  async save(writes: readonly LocatedWrite[]): Promise<void> {
    const { directory, nodes, phase, onEvent } = this.parts;
    const { directories } = directory;
    const text = formatVoided(writes);
    const tried = new Set<string>();
    let problem = 'no data directory is available';
    for (const { id, address: member } of nodes.staying) {
      const folder = directories.pathOf(id);
      const isHeld = () => phase.current !== 'closed' && directories.isUsable(id);
      if (tried.has(folder) || !isHeld()) continue;
      tried.add(folder);
      try {
        const written = writeVoidedFile(folder, text, isHeld);
        const isLast = directories.paths.every((one) => tried.has(one));
        if (!isLast && (await isHanging(written.catch(() => {})))) continue;
        const file = await written;
        if (file === null) continue;
        const count = writes.length;
        const detail = describeVoided(file, count);
        onEvent({ type: 'voided', member, file, count, detail });
        hostTime.warn?.('RINGLET_VALUES_VOIDED', detail);
        return;
      } catch (error) {
        problem = `no file can be created in ${quote(folder)} (${messageOf(error)})`;
      }
    }
    const message = `the values that a fence has voided cannot be saved, because ${problem}`;
    const advice =
      'Free some disk space, or make the directory writable. The nodes keep the values until then.';
    throw new RingletError('RINGLET_UNAVAILABLE', message, { definite: true, advice });
  }

  /** Returns the number of values in the files of all available directories. */
  async count(): Promise<number> {
    const { paths } = this.parts.directory.directories;
    // A failing disk or an unreadable file must not fail a repair.
    const lists = await Promise.all(paths.map((one) => listVoidedFiles([one]).catch(() => [])));
    return lists.flat().reduce((sum, { count }) => sum + count, 0);
  }
}
