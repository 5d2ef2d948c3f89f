/**
 * `npm run verify -- disk-faults`: injects a fault into one disk of a cluster at a time. The disk
 * is unmounted, filled, made read-only, failed, emptied, rolled back or frozen. Exits with status 1
 * if an acknowledged write is lost, a map read is stale, no event reports the directory, or the
 * cluster stops making progress. The test is skipped without Linux and root.
 */
import { Command, Option } from 'commander';
import { Prng } from '../../../lib/core/base/prng.ts';
import { messageOf } from '../../../lib/core/errors.ts';
import {
  allFaults,
  type Fault,
  type FaultKind,
  faultKinds,
} from '../../faults/disks/fault-kinds.ts';
import {
  DiskFaults,
  type Round,
  type RoundPlan,
  type Setup,
  type Stop,
} from '../../faults/disks/suite.ts';
import { MountedDisk } from './mounted-disk.ts';

/** The number of rounds that run on one cluster before a new cluster is created. */
const ROUND_COUNT = 5;
const layouts = [
  ['ac', 'b'],
  ['a', 'b', 'c'],
  ['ac', 'bd'],
];
const stops: readonly Stop[] = [null, null, 'kill', 'close'];

const options = new Command('npm run verify -- disk-faults')
  .description('Let the disks of a cluster fail one after the other, and check what it keeps.')
  .option('--rounds <count>', 'how often', Number, 50)
  .option('--seed <number>', 'decides the faults, and what is written', Number, Date.now() % 1e9)
  .option('--first <round>', `begins with this round, a multiple of ${ROUND_COUNT}`, Number, 0)
  .addOption(new Option('--faults <kinds...>', 'only these').choices(allFaults).default(allFaults))
  .option('--lasting <seconds>', 'the least time for which a fault lasts', Number, 0)
  .option('--verbose', 'prints the events of all rounds, not only of those with problems')
  .parse()
  .opts<{
    rounds: number;
    seed: number;
    first: number;
    faults: Fault[];
    lasting: number;
    verbose?: boolean;
  }>();

// Signals must lead to a normal exit, because an exit handler removes the disks.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(1));

function setupOf(index: number, random: Prng): Setup {
  return {
    layout: layouts[index % layouts.length]!,
    system: hasExt4 && index % 4 !== 3 ? 'ext4' : 'tmpfs',
    hasThreadPerDisk: index % 2 === 0,
    isAtMountPoint: random.chance(0.5),
  };
}

/**
 * Plans a round. The fault kinds rotate, and a kind that the file system does not support is
 * skipped.
 */
function planOf(round: number, { layout, system }: Setup, random: Prng): RoundPlan {
  const stopBefore = random.pick(stops);
  const isPossible = (fault: Fault) =>
    system === 'ext4' || !(faultKinds[fault] as FaultKind).needsExt4(stopBefore === null);
  const { faults } = options;
  const inTurn = faults.map((_, at) => faults[(round + at) % faults.length]!);
  const fault = inTurn.find(isPossible) ?? 'unmounted';
  const stopDuring = random.pick([...stops, null, null]);
  return {
    fault,
    diskIndex: round % layout.length,
    stopBefore,
    // A process that is blocked on a frozen disk cannot exit.
    stopDuring: fault === 'frozen' ? null : stopDuring,
    stopAfter: random.pick([...stops, null, null]),
    usesRecover: random.chance(0.5),
    lastingMs: 1000 * options.lasting,
  };
}

function describe(
  { fault, diskIndex, stopBefore, stopDuring, stopAfter, usesRecover }: RoundPlan,
  { layout }: Setup,
): string {
  return [
    ...(stopBefore === null ? [] : [stopBefore]),
    `${layout[diskIndex]} ${fault}`,
    ...(stopDuring === null ? [] : [stopDuring]),
    fault !== 'emptied' ? 'healed' : usesRecover ? 'recover' : 'wipe',
    ...(stopAfter === null ? [] : [stopAfter]),
  ].join(', ');
}

/** Runs the rounds of one cluster. An error skips the remaining rounds. */
async function runCluster(first: number, end: number): Promise<void> {
  const random = new Prng(options.seed + first);
  const setup = setupOf(first / ROUND_COUNT, random);
  const plans = Array.from({ length: end - first }, (_, at) => planOf(first + at, setup, random));
  const threads = setup.hasThreadPerDisk ? 'a thread for each disk' : 'one thread';
  const place = setup.isAtMountPoint ? 'at' : 'in';
  console.log(`${setup.layout.join('|')} ${place} mount points of ${setup.system}, ${threads}`);
  const faults = new DiskFaults(setup, random);
  const tell = (title: string, problems: readonly string[]) => {
    problemCount += problems.length;
    if (problems.length > 0 || options.verbose) console.log(faults.story.join('\n'));
    console.log(title, problems.length === 0 ? 'all is there' : problems.slice(0, 5));
  };
  let title = '';
  try {
    for (const [at, plan] of plans.entries()) {
      title = `round ${first + at} (${describe(plan, setup)}):`;
      const round = await faults.runRound(`r${first + at}`, plan);
      const isStuck = round.probeMs === null;
      results.push({ ...round, kind: isStuck ? `${plan.fault}, one thread` : plan.fault });
      tell(`${title} ${describeTimes([round])},`, round.problems);
    }
    title = 'in the end:';
    faults.story = [];
    tell(title, await faults.close());
  } catch (error) {
    tell(title, [messageOf(error), ...faults.ledger.problems]);
  } finally {
    storedCount += faults.ledger.storedCount;
    await faults.end();
  }
}

function describeTimes(rounds: readonly Round[]): string {
  const gap = `no write for ${Math.max(...rounds.map(({ gapMs }) => gapMs)).toFixed()} ms`;
  const times = rounds.flatMap(({ probeMs }) => probeMs ?? []);
  return times.length === 0 ? gap : `${gap}, all keys after ${Math.max(...times).toFixed()} ms`;
}

if (!MountedDisk.isPossible('tmpfs')) {
  console.log('skipped: this needs Linux, and a root that may mount file systems');
  process.exit(0);
}
const hasExt4 = MountedDisk.isPossible('ext4');
const results: (Round & { readonly kind: string })[] = [];
let problemCount = 0;
let storedCount = 0;
console.log(`seed ${options.seed}${hasExt4 ? '' : '; without ext4 no disk fails or freezes'}`);
const end = options.first + options.rounds;
for (let first = options.first - (options.first % ROUND_COUNT); first < end; first += ROUND_COUNT) {
  await runCluster(first, Math.min(end, first + ROUND_COUNT));
}
for (const [kind, rounds] of Map.groupBy(results, (result) => result.kind)) {
  console.log(`${kind}: ${rounds.length} rounds, at worst ${describeTimes(rounds)}`);
}
console.log(`${storedCount} changes acknowledged`);
console.log(`${results.length} rounds, ${problemCount} problems`);
process.exitCode = problemCount === 0 ? 0 : 1;
