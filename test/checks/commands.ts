/** The checks that are commands, with their tiers and arguments. */
import path from 'node:path';
import { suites } from '../faults/suites.ts';
import { projectFolder, readText } from '../helpers/project/project-files.ts';
import { FULL_SWEEP_SEED_COUNT } from '../simulator/swarm/sometimes.ts';
import { quickModulesEnv } from '../together/batch.ts';
import { type CommandCheck, type Tier, words } from './check.ts';
import { programs } from './programs.ts';

const TSC = 'node node_modules/typescript-native/bin/tsc';

/** The check that runs `npm test` in the later tiers. */
export const QUICK_TIER = 'npm-test';

/** The check that builds `dist/` and the tarball. No other check may build in the checkout. */
export const PACK = 'pack';

const { version } = JSON.parse(readText('package.json')) as { version: string };
export const tarball = path.join(projectFolder, `ringlet-${version}.tgz`);

/** The full sweep of the simulator takes hours, so it has shards at which a run can resume. */
const SHARD_SEED_COUNT = 100;
export const sweepShards = Array.from(
  { length: Math.ceil(FULL_SWEEP_SEED_COUNT / SHARD_SEED_COUNT) },
  (_, index) => `simulator:full-${String(index).padStart(2, '0')}`,
);

type Extras = Pick<
  CommandCheck,
  'lock' | 'needs' | 'env' | 'isExclusive' | 'readsAll' | 'isSample'
>;

/** Returns the commands of a round. Each round uses different seeds. */
export function commandChecks(round: number): CommandCheck[] {
  const seed = 10_000 + round * 100;
  const packed = { needs: [PACK] };
  const sample = { isSample: true };
  const mounts = { lock: 'mounts' } as const;
  const suite = (tier: Tier, name: string, options: string, extras: Extras = {}) =>
    verify(tier, name, `--seed ${seed} ${options}`, { env: quickModulesEnv(), ...extras });
  const released = (tier: Tier, name: string, part: string, extras: Extras = {}) => ({
    ...command(tier, name, '', { ...packed, ...extras }),
    argv: ['.ci/released', process.env.RINGLET_RELEASED ?? '', part],
  });
  const sweep = (tier: Tier, name: string, from: number, options: string, extras: Extras = {}) =>
    verify(tier, name, `--jobs 1 --from ${from} ${options}`, extras);
  return [
    command(
      'quick',
      'types',
      `${TSC} --singleThreaded --incremental --tsBuildInfoFile node_modules/.cache/check.tsbuildinfo`,
    ),
    command(
      'quick',
      'types:web-ui',
      `${TSC} --singleThreaded --project lib/local-cluster/web-ui/browser`,
    ),
    command(
      'quick',
      'lint',
      'node node_modules/@biomejs/biome/bin/biome check --diagnostic-level=error',
    ),

    command('ci', QUICK_TIER, 'npm test -- --no-uncommitted', {
      isExclusive: true,
      readsAll: true,
    }),
    command('ci', 'tour', 'npm start'),
    command('ci', 'costs', 'node bench/simulated/main.ts costs'),
    command('ci', PACK, 'npm pack', { readsAll: true }),
    released('ci', 'released:data', 'data', sample),
    released('ci', 'released:programs', 'programs', sample),
    sweep('ci', 'simulator:short', seed, '--seeds 10', sample),
    verify('ci', 'host-sweep:short', `--from ${seed} --seeds 12`),
    suite('ci', 'kills', '--rounds 5'),
    suite('ci', 'damage:short', '--rounds 6'),

    sweep('rotating', 'simulator:more-1', seed + 10, '--seeds 15', sample),
    sweep('rotating', 'simulator:more-2', seed + 25, '--seeds 15', sample),
    sweep('rotating', 'simulator:disks', seed, '--seeds 10 --set disks=2'),
    verify('rotating', 'bulk-sweep', `--from ${seed + 40} --seeds 20`),
    verify('rotating', 'host-sweep:more', `--from ${seed + 12} --seeds 30`),
    verify('rotating', 'job-sweep', `--from ${seed} --seeds 30`),
    verify('rotating', 'package:tarball', '--no-git', { ...packed, ...sample }),
    verify('rotating', 'redis', '', { readsAll: true }),
    verify('rotating', 'try-table'),
    suite('rotating', 'backups', '--rounds 10'),
    suite('rotating', 'blog-kills', '--rounds 3'),
    suite('rotating', 'damage:more', '--first 6 --rounds 18'),
    suite('rotating', 'disk-faults', '--rounds 4', mounts),
    suite('rotating', 'follow-kills', '--rounds 3'),
    suite('rotating', 'job-disk-faults', '--rounds 2', mounts),
    suite('rotating', 'job-kills', '--rounds 5'),
    suite('rotating', 'migration-kills', '--rounds 3'),
    suite('rotating', 'restore-kills', '--rounds 10'),
    suite('rotating', 'schema-kills', '--rounds 7'),
    suite('rotating', 'shared-kills', '--rounds 5', mounts),
    suite('rotating', 'table-kills', '--changes 4000 --round 2000'),
    suite('rotating', 'zone-kills', '--nodes 200 --rounds 3'),
    verify('rotating', 'soak', `--seed ${seed} --rounds 4 --round-seconds 1 --no-build`, packed),

    released('release', 'released:all-data', 'data', { env: { ALL: '1' } }),
    // These scripts run several CPU-bound commands at once, and limit the elapsed time of each.
    released('release', 'released:all-programs', 'programs', {
      env: { ALL: '1' },
      isExclusive: true,
    }),
    // The installation from git and the check under Wine see only committed files.
    {
      ...command('release', 'committed', '', { readsAll: true }),
      argv: ['sh', '-c', '! git status --porcelain | grep .'],
    },
    verify('release', 'package:versions', '--node 22,24,26', { needs: [PACK, 'committed'] }),
    verify('release', 'windows', '', { needs: ['committed'] }),
    verify('release', 'flips', `--seed ${seed} --count 100`),
    ...[0, 1, 2, 3, 4].map((shard) =>
      verify('release', `host-sweep:many-${shard}`, `--from ${1000 + shard * 40} --seeds 40`),
    ),
    verify('release', 'overload'),
    verify('release', 'ring-crashes'),
    sweep('release', 'churn', seed, '--seeds 10'),
    ...sweepShards.map((name, index) =>
      sweep('release', name, index * SHARD_SEED_COUNT, `--seeds ${SHARD_SEED_COUNT} --json`),
    ),
    verify('release', 'rare-conditions', '', { needs: sweepShards }),
  ];
}

function command(tier: Tier, name: string, line: string, extras: Extras = {}): CommandCheck {
  return { kind: 'command', tier, name, argv: words(line), inputs: [], ...extras };
}

/** Returns a run of a program of `npm run verify`, whose name is the part of `name` before a colon. */
function verify(tier: Tier, name: string, options = '', extras: Extras = {}): CommandCheck {
  const [programName = ''] = name.split(':');
  const { program } = programs.get(programName)!;
  const inputs = suites
    .filter(([suiteName]) => suiteName === programName)
    .map(([, , file]) => path.posix.join('test/faults', file, '../'));
  return { ...command(tier, name, `node ${program.join(' ')} ${options}`, extras), inputs };
}
