/** The schedule of disk faults: the disk layout of each cluster, and the plan of each round. */
import { type Command, Option } from 'commander';
import type { Prng } from '../../../lib/core/base/prng.ts';
import { type FileSystem, MountedDisk } from '../../helpers/disks/mounted-disk.ts';
import { allFaults, type Fault, type FaultKind, faultKinds } from './fault-kinds.ts';

export interface DiskOptions {
  readonly faults: readonly Fault[];
  readonly lasting: number;
}

export interface Setup {
  /** For each disk, the single-letter IDs of its nodes. */
  readonly layout: readonly string[];
  readonly system: FileSystem;
  readonly hasThreadPerDisk: boolean;
  /** True if the nodes' directories are the mount points themselves rather than subdirectories. */
  readonly isAtMountPoint: boolean;
}

/**
 * How the workload stops before it is restarted, or `null` if it keeps running.
 */
export type Stop = 'kill' | 'close' | null;

export interface RoundPlan {
  readonly fault: Fault;
  readonly diskIndex: number;
  readonly stopBefore: Stop;
  /** How the workload stops while the disk is down. */
  readonly stopDuring: Stop;
  /**
   * How the workload stops right after the disk is healed, when its nodes may still be missing data.
   */
  readonly stopAfter: Stop;
  /** True if lost nodes are recreated with `ringlet recover` rather than `wipe`. */
  readonly usesRecover: boolean;
  /** The minimum duration of the fault. */
  readonly lastingMs: number;
}

const layouts = ['ac b', 'a b c', 'ac bd'];
const stops: readonly Stop[] = [null, null, 'kill', 'close'];

/** The part of a `Suite` that all suites with disk faults share. */
export const diskSchedule = {
  rounds: 50,
  roundsPerCluster: 5,
  flags: (command: Command) =>
    command
      .addOption(
        new Option('--faults <kinds...>', 'the faults').choices(allFaults).default(allFaults),
      )
      .option('--lasting <seconds>', 'the minimum duration of a fault', Number, 0),
  skipReason: () =>
    MountedDisk.isPossible('tmpfs') ? null : 'mounting file systems requires Linux and root',
};

export function drawSetup(index: number, random: Prng): Setup {
  return {
    layout: layouts[index % layouts.length]!.split(' '),
    system: index % 4 !== 3 && MountedDisk.isPossible('ext4') ? 'ext4' : 'tmpfs',
    hasThreadPerDisk: index % 2 === 0,
    isAtMountPoint: random.chance(0.5),
  };
}

/** The fault kinds rotate, and a kind that the file system does not support is skipped. */
export function drawPlan(
  round: number,
  setup: Setup,
  options: DiskOptions,
  random: Prng,
): RoundPlan {
  const stopBefore = random.pick(stops);
  const isPossible = (fault: Fault) =>
    setup.system === 'ext4' || !(faultKinds[fault] as FaultKind).needsExt4(stopBefore === null);
  const rotated = options.faults.map((_, at, all) => all[(round + at) % all.length]!);
  const fault = rotated.find(isPossible) ?? 'unmounted';
  const stopDuring = random.pick([...stops, null, null]);
  return {
    fault,
    diskIndex: round % setup.layout.length,
    stopBefore,
    // A process that is blocked on a frozen disk cannot exit.
    stopDuring: fault === 'frozen' ? null : stopDuring,
    stopAfter: random.pick([...stops, null, null]),
    usesRecover: random.chance(0.5),
    lastingMs: 1000 * options.lasting,
  };
}

export function describeSetup({ layout, system, hasThreadPerDisk, isAtMountPoint }: Setup): string {
  const threads = hasThreadPerDisk ? 'one thread per disk' : 'one thread';
  const limit = system === 'tmpfs' ? ' (tmpfs cannot fail or freeze)' : '';
  return `nodes ${layout.join('|')} ${isAtMountPoint ? 'at' : 'below'} ${system} mount points, ${threads}${limit}`;
}

export function describePlan(plan: RoundPlan, { layout }: Setup): string {
  const fault = `disk ${layout[plan.diskIndex]} ${plan.fault}`;
  const repair = plan.fault !== 'emptied' ? 'heal' : plan.usesRecover ? 'recover' : 'wipe';
  return [plan.stopBefore, fault, plan.stopDuring, repair, plan.stopAfter]
    .filter(Boolean)
    .join(', ');
}
