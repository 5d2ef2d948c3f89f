/** The disk faults of `npm run verify -- disk-faults`, and how each is injected and healed. */
import type { MountedDisk } from '../../helpers/disks/mounted-disk.ts';

export interface FaultKind {
  /**
   * Returns true if the fault requires ext4.
   * @param isOpen True if a cluster has open files on the disk.
   */
  needsExt4(isOpen: boolean): boolean;
  begin(disk: MountedDisk, isOpen: boolean): void;
  /**
   * Heals the fault, or returns `false` while the cluster's open files prevent that. It is `null`
   * if the fault destroys the files, so that only the user can recreate the nodes.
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
