/** The faults of a disk in `npm run verify -- disk-faults`: how each begins, and how it is healed. */
import type { MountedDisk } from './mounted-disk.ts';

export interface FaultKind {
  /** @param isOpen A cluster has files on the disk open. */
  needsExt4(isOpen: boolean): boolean;
  begin(disk: MountedDisk, isOpen: boolean): void;
  /**
   * `null` if the files are gone, so that only the user can make new nodes.
   * The function returns `false` while the cluster keeps the disk from being healed.
   */
  readonly heal: ((disk: MountedDisk, wasOpen: boolean) => unknown) | null;
}

export const faultKinds = {
  unmounted: {
    needsExt4: () => false,
    begin: (disk) => disk.unmount(),
    heal: (disk) => disk.mountAgain(),
  },
  filled: { needsExt4: () => false, begin: (disk) => disk.fill(), heal: (disk) => disk.makeRoom() },
  'read-only': {
    needsExt4: (isOpen) => isOpen,
    begin: (disk, isOpen) => (isOpen ? disk.abort() : disk.setReadOnly(true)),
    heal: (disk, wasOpen) => (wasOpen ? disk.repair() : disk.setReadOnly(false)),
  },
  failed: { needsExt4: () => true, begin: (disk) => disk.fail(), heal: (disk) => disk.repair() },
  emptied: { needsExt4: () => false, begin: (disk) => disk.empty(), heal: null },
  'set-back': { needsExt4: () => false, begin: (disk) => disk.setBack(), heal: () => {} },
  frozen: { needsExt4: () => true, begin: (disk) => disk.freeze(), heal: (disk) => disk.thaw() },
} satisfies Record<string, FaultKind>;

export type Fault = keyof typeof faultKinds;

export const allFaults = Object.keys(faultKinds) as Fault[];
