/**
 * Backups under load: each round takes one kind of backup while an application makes transfers, and
 * restores it. The result must have the right total, complete indexes, and every transfer that was
 * acknowledged before the backup began. To save CPU time, the commands run in this process, and the
 * application rests during the restore.
 */
import fs from 'node:fs';
import path from 'node:path';
import { backup } from '../../../lib/cli/backup.ts';
import { exportDirectory } from '../../../lib/cli/export.ts';
import { Cluster, type ClusterOptions } from '../../../lib/index.ts';
import { createOutput } from '../../../lib/terminal/output.ts';
import { Follower } from '../../../workers/storage/backup/follow/follower.ts';
import type { Suite } from '../supervisor/suite.ts';
import { auditAccounts } from './bank.ts';

/** The rounds of one cluster. The last one stops the application. */
const kinds = [
  'command',
  'library call',
  'scheduled',
  'export',
  'node down',
  'continuous',
  'beside a continuous backup',
  'restore point',
  'copy of latest',
  'stopped',
] as const;

type Kind = (typeof kinds)[number];

const patient = { requestTimeoutMs: 60_000, controlTimeoutMs: 300_000, warmUpMs: 0 };
const { signal } = new AbortController();

export const suite: Suite<{ nodes?: number }> = {
  workload: new URL('./workload.ts', import.meta.url),
  rounds: 200,
  roundsPerCluster: kinds.length,
  flags: (command) => void command.option('--nodes <count>', 'the size of all clusters', Number),
  async setUp(run, given, index) {
    const { dataDir, random, report } = run;
    const nodes = given.nodes ?? [5, 3, 8, 3, 1][index % 5]!;
    const options = {
      ...patient,
      dataDir,
      nodes,
      threads: Math.min(nodes, random.int(3)),
      durability: random.chance(0.5) ? 'full' : 'normal',
      shared: index % 4 === 1,
      // With small buffers, the stores flush and rotate their logs during a backup.
      limits: random.chance(0.5) ? { bufferBytesMax: 256 * 1024 } : {},
    } satisfies ClusterOptions;
    const application = await run.spawn(options);
    const scratch = path.join(run.directory, 'round');
    const [target, restored] = [path.join(scratch, 'backup'), path.join(scratch, 'restored')];
    const continuous = path.join(run.directory, 'continuous');
    // A warning would mean that an intact source was copied incorrectly, and then repaired.
    const remark = (line: string) => void (line.startsWith('Warning') && report.fail(line));
    const terminal = { output: { ...createOutput(false), say() {}, remark }, signal };
    let follower: Follower | undefined;
    run.resources.defer(() => follower?.close());
    let transferCount = 0;
    let transferCountMin = 0;

    async function runCommand(source = dataDir, flags = {}): Promise<void> {
      const status = await backup(source, target, flags, terminal);
      if (status !== 0) report.fail(`ringlet backup exited with ${status}`);
    }

    async function follow(): Promise<Follower> {
      follower ??= await Follower.open(dataDir, continuous, () => {});
      const outcome = await follower.pass();
      if (outcome.status === 'waiting') throw new Error(outcome.reason);
      return follower;
    }

    async function awaitTransfers(): Promise<void> {
      const wanted = transferCount + 20 + random.int(100);
      await run.until(() => transferCount >= wanted, 'transfers');
      transferCountMin = transferCount;
    }

    const methods: Record<Kind, () => Promise<unknown>> = {
      command: runCommand,
      'library call': () => application.ask(`backup ${encodeURIComponent(target)}`),
      scheduled: () => runCommand(dataDir, { keep: 1 }),
      export: () => exportDirectory(dataDir, target, { bucket: [], full: true }, terminal),
      async 'node down'() {
        const victim = random.int(nodes);
        await application.ask('pause');
        await application.ask(`kill ${victim}`);
        if (nodes > 1) await application.ask('resume').then(awaitTransfers);
        await runCommand();
        await application.ask(`restart ${victim}`);
      },
      continuous: follow,
      'beside a continuous backup': () => Promise.all([follow(), runCommand()]),
      'restore point': async () => (await follow()).saveSnapshot(target, signal),
      'copy of latest': async () => runCommand((await follow()).paths.latestPath),
      async stopped() {
        await application.stop(random.chance(0.5) ? 'kill' : 'close');
        await runCommand();
      },
    };

    function kindOf(round: number): Kind {
      const kind = kinds[round % kinds.length]!;
      // The export of a shared directory scans the running cluster, and is not a snapshot.
      return kind === 'export' && options.shared ? 'command' : kind;
    }

    async function inject(kind: Kind): Promise<void> {
      fs.rmSync(scratch, { recursive: true, force: true });
      fs.mkdirSync(scratch);
      await application.ask('resume');
      await awaitTransfers();
      const startMs = performance.now();
      await methods[kind]();
      report.time('backup', performance.now() - startMs);
      report.count('transfers during backups', transferCount - transferCountMin);
      if (kind !== 'stopped') await application.ask('pause');
    }

    async function afterRound(round: number): Promise<void> {
      const kind = kindOf(round);
      if (kind !== 'export')
        await Cluster.restore(kind === 'continuous' ? continuous : target, restored);
      await using cluster = await Cluster.open({ ...patient, dataDir: restored, threads: 0 });
      if (kind === 'export')
        await cluster.import(fs.readFileSync(target, 'utf8').trim().split('\n'));
      report.fail(await auditAccounts(cluster, transferCountMin));
    }

    const { threads, durability, shared } = options;
    const shape = `nodes=${nodes} threads=${threads} durability=${durability} shared=${shared}`;
    return {
      faults: (round) => ({
        name: `${shape}, ${kindOf(round)}`,
        inject: () => inject(kindOf(round)),
      }),
      checker: {
        onEntry({ text }) {
          if (text === 'transfer') transferCount++;
        },
        afterRound,
      },
    };
  },
};
