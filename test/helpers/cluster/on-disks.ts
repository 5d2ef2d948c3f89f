/** Opens simulated clusters whose nodes are spread over several disks. */
import { nodeAddress } from '../../../lib/core/base/address.ts';
import { DISK_PREFIX } from '../../../lib/core/ring/disks.ts';
import { type FixtureOptions, VirtualFixture } from './virtual-fixture.ts';

export const [a, b, c] = [nodeAddress(0), nodeAddress(1), nodeAddress(2)];

/**
 * Returns the node options for a disk layout.
 * @param disks One disk letter for each of the nodes a, b, c, …. With `xyx`, a and c share a disk.
 */
export function nodesOn(disks: string): { id: string; rack: string }[] {
  return [...disks].map((disk, index) => ({
    id: String.fromCharCode(97 + index),
    rack: DISK_PREFIX + disk,
  }));
}

/** Opens a cluster with this disk layout. By default, all nodes run on one thread. */
export function openOnDisks(disks: string, options: Partial<FixtureOptions> = {}): VirtualFixture {
  return new VirtualFixture({ seed: 1, nodes: nodesOn(disks), threads: 1, ...options });
}

/**
 * Returns the letters of the disks that, according to the host, hold the sole replica of some
 * writes.
 */
export function aloneOf({ world }: VirtualFixture): string {
  return world.diskWatch!.cover.state.alone.map(({ disk }) => disk.at(-1)).join('');
}
