/** Clusters under the virtual clock whose nodes share disks. */
import { nodeAddress } from '../../../lib/core/base/address.ts';
import { DISK_PREFIX } from '../../../lib/core/ring/disks.ts';
import { type FixtureOptions, VirtualFixture } from './virtual-fixture.ts';

export const [a, b, c] = [nodeAddress(0), nodeAddress(1), nodeAddress(2)];

/** @param disks A letter for each of the nodes a, b, c, …: with `xyx`, a and c share a disk. */
export function nodesOn(disks: string): { id: string; rack: string }[] {
  return [...disks].map((disk, index) => ({
    id: String.fromCharCode(97 + index),
    rack: DISK_PREFIX + disk,
  }));
}

/** All nodes run on one thread, unless the options say otherwise. */
export function openOnDisks(disks: string, options: Partial<FixtureOptions> = {}): VirtualFixture {
  return new VirtualFixture({ seed: 1, nodes: nodesOn(disks), threads: 1, ...options });
}

/** The disks that the host takes to be alone with some writes, such as `x`. */
export function aloneOf({ world }: VirtualFixture): string {
  return world.diskWatch!.cover.state.alone.map(({ disk }) => disk.at(-1)).join('');
}
