/**
 * Checks that a ring change does not reduce availability (I28). At some stage of the change, one node goes down and
 * the host restarts. The change then waits for that node, but each item still has a majority in both rings. Every
 * call of every process must therefore succeed, and must see all earlier writes.
 */
import { isDeepStrictEqual } from 'node:util';
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import { json } from '../../../lib/core/base/json.ts';
import type { Prng } from '../../../lib/core/base/prng.ts';
import { messageOf } from '../../../lib/core/errors.ts';
import { Stage } from '../../../lib/core/ring/progress-table.ts';
import type { Cluster, RingPlan } from '../../../lib/index.ts';
import type { ThreadHost } from '../../../workers/internal.ts';
import type { HostDeployment } from './host-deployment.ts';
import { sleepIn } from './host-process.ts';

export const RING_CHANGE_CHECKER = 'I28 availability during ring changes';

/** Each change leaves a cluster of four or more nodes with at least three. */
const CHANGES = {
  join: (plan) => plan.join('added'),
  'two joins': (plan) => plan.join('added').join('also-added'),
  leave: (plan, id) => plan.leave(id),
  replacement: (plan, id) => plan.replace(id, 'added'),
  'new weight': (plan, id) => plan.setWeight(id, 3),
  removal: (plan, id) => plan.remove(id),
} satisfies Record<string, (plan: RingPlan, id: string) => RingPlan>;

const STAGES = ['committed', 'fetching', 'ready', 'reading', 'handing over'] as const;
const RESTARTS = ['none', 'kill host', 'close host', 'lose power'] as const;
const OUTAGES = ['killed before the restart', 'killed after the restart', 'frozen'] as const;

interface RingChangeScene {
  readonly deployment: HostDeployment;
  readonly random: Prng;
  readonly log: (line: string) => void;
  readonly sometimes: (id: string, condition: boolean) => void;
}

interface Row {
  readonly group: number;
  readonly serial: number;
}

const ROW_COUNT = 40;
const GROUP_COUNT = 4;
const OUTAGE_COUNT_MAX = 3;
const ROUND_COUNT = 3;
/** The time for a failover, and for the detection of a frozen node. */
const GRACE_MS = 3000;
const POLL_MS = 2;

export class RingChangeWorkload {
  private readonly scene: RingChangeScene;
  private readonly rows = new Map<string, Row>();
  private serial = 0;

  constructor(scene: RingChangeScene) {
    this.scene = scene;
  }

  /** Rejects if a call fails or returns a wrong result. */
  async play(): Promise<void> {
    const { deployment, random, log, sometimes } = this.scene;
    const change = random.pick(Object.keys(CHANGES) as (keyof typeof CHANGES)[]);
    const { id } = random.pick(deployment.ring.members);
    await this.call('setMany', (cluster) => rowsOf(cluster).setMany(this.drawRows(ROW_COUNT)));
    const { epoch } = deployment.ring;
    log(`the ring changes: ${change}, with node ${id}`);
    await this.call('commit', (cluster) => CHANGES[change](cluster.plan(), id).commit());
    for (let count = 0; count < OUTAGE_COUNT_MAX; count++) {
      const stage = await this.awaitStage(random.pick(STAGES), epoch);
      if (stage === null) break;
      sometimes(`real host: an outage begins in the stage '${stage}' of a ring change`, true);
      // A removed node is already the one replica that an item can do without.
      await this.playOutage(change === 'removal' && deployment.ring.epoch === epoch);
    }
    while (!deployment.isRingSettled || deployment.ring.epoch === epoch) await deployment.sleep(50);
    await this.playRound();
  }

  /** Resolves to the stage once it is `wanted` or a later one, or to `null` if the change is complete. */
  private async awaitStage(wanted: (typeof STAGES)[number], epoch: number): Promise<string | null> {
    const { deployment } = this.scene;
    for (; ; await deployment.sleep(POLL_MS)) {
      if (deployment.isRingSettled && deployment.ring.epoch > epoch) return null;
      let stage: (typeof STAGES)[number] = 'committed';
      await deployment.inHost(async (host) => {
        stage = await stageOf(host, epoch);
      });
      if (STAGES.indexOf(stage) >= STAGES.indexOf(wanted)) return stage;
    }
  }

  private async playOutage(needsAllNodes: boolean): Promise<void> {
    const { deployment, random, log } = this.scene;
    const restart = random.pick(RESTARTS);
    const outage = needsAllNodes ? null : random.pick(OUTAGES);
    const { address, id } = random.pick(deployment.host!.host.nodes);
    log(`restart: ${restart}; node ${id}: ${outage ?? 'up'}`);
    if (outage === 'killed before the restart') {
      deployment.unavailableDisks.add(id);
      await this.onNode(address, (host) => host.killNode(address));
    }
    await this.restart(restart);
    await deployment.sleep(random.int(random.pick([1, 20, 200])));
    if (outage === 'frozen') await this.onNode(address, (host) => host.pauseNode(address));
    else if (outage !== null) await this.onNode(address, (host) => host.killNode(address));
    await deployment.sleep(GRACE_MS);
    for (let round = 0; round < ROUND_COUNT; round++) await this.playRound();
    deployment.unavailableDisks.clear();
    log(`node ${id} is back`);
    await this.onNode(address, (host) =>
      host.isUp(address) ? host.resumeNode(address) : host.restartNode(address),
    );
  }

  /** Does nothing if the node has left the cluster. */
  private onNode(node: ActorAddress, act: (host: ThreadHost) => Promise<void>): Promise<void> {
    return this.scene.deployment.inHost(
      (host) => host.nodes.some(({ address }) => address === node) && act(host),
    );
  }

  private async restart(kind: (typeof RESTARTS)[number]): Promise<void> {
    const { deployment, random } = this.scene;
    const all = [...deployment.applications];
    const host = all.find(({ process }) => process === deployment.directory.owner)!;
    if (kind === 'kill host') deployment.kill(host);
    else if (kind === 'close host') await deployment.close(host);
    else if (kind === 'lose power') {
      for (const application of all) deployment.kill(application);
      deployment.machine.losePower(random);
    }
    while (deployment.host === null) await deployment.sleep(POLL_MS);
  }

  /** Makes each kind of call once, in a random order and in random processes. */
  private async playRound(): Promise<void> {
    const { random } = this.scene;
    const { rows } = this;
    const anyKey = () => random.pick([...rows.keys()]);
    const sorted = () => [...rows].sort(([a], [b]) => (a < b ? -1 : 1));
    const calls: Record<string, (cluster: Cluster) => Promise<unknown>> = {
      set: (cluster) => rowsOf(cluster).set(...this.drawRows(1)[0]!),
      setMany: (cluster) => rowsOf(cluster).setMany(this.drawRows(8)),
      delete: (cluster) => {
        const key = anyKey();
        rows.delete(key);
        return rowsOf(cluster).delete(key);
      },
      get: async (cluster) => {
        const key = anyKey();
        expect(await rowsOf(cluster).get(key), rows.get(key));
      },
      getMany: async (cluster) =>
        expect(await rowsOf(cluster).getMany([...rows.keys()]), [...rows.values()]),
      entries: async (cluster) =>
        expect(await Array.fromAsync(rowsOf(cluster).entries()), sorted()),
      count: async (cluster) => expect(await rowsOf(cluster).count(), rows.size),
      'index query': async (cluster) => {
        const equals = random.int(GROUP_COUNT);
        const found = await Array.fromAsync(rowsOf(cluster).entries({ index: 'byGroup', equals }));
        expect(
          found,
          sorted().filter(([, { group }]) => group === equals),
        );
      },
      transaction: (cluster) => {
        const [map, written] = [rowsOf(cluster), this.drawRows(2)];
        return cluster.transaction(async (tx) => {
          await tx.map(map).get(written[0]![0]);
          for (const [key, row] of written) await tx.map(map).set(key, row);
        });
      },
      'put and get of a strict bucket': async (cluster) => {
        const bucket = cluster.bucket('strict', {
          codec: json<number>(),
          replication: { strict: true },
        });
        const serial = ++this.serial;
        await bucket.put(`key ${serial}`, serial);
        expect((await bucket.get(`key ${serial}`)).value, serial);
      },
    };
    for (const [name, act] of random.shuffle(Object.entries(calls))) await this.call(name, act);
  }

  /** Draws writes of distinct keys, and applies them to the expected state. */
  private drawRows(count: number): [string, Row][] {
    const { random } = this.scene;
    const keys = Array.from({ length: 2 * ROW_COUNT }, (_, index) => `row ${index}`);
    return random
      .shuffle(keys)
      .slice(0, count)
      .map((key) => {
        const row = { group: random.int(GROUP_COUNT), serial: ++this.serial };
        this.rows.set(key, row);
        return [key, row];
      });
  }

  private async call(name: string, act: (cluster: Cluster) => Promise<unknown>): Promise<void> {
    const { deployment, random, log } = this.scene;
    const open = [...deployment.applications].filter(({ cluster }) => cluster !== null);
    if (open.length === 0) throw new Error('no process has opened the cluster');
    const { process, cluster } = random.pick(open);
    await sleepIn(deployment.machine.loop, process, 0);
    log(`${process.name}: ${name}`);
    await act(cluster!).catch((cause) => {
      throw new Error(`${name} in ${process.name}: ${messageOf(cause)}`, { cause });
    });
    await deployment.sleep(0);
  }
}

function rowsOf(cluster: Cluster) {
  return cluster.map<Row>('rows').withIndexes({
    byGroup: 'group',
    bySerial: { fields: 'serial', unique: true },
  });
}

function expect(found: unknown, expected: unknown): void {
  if (!isDeepStrictEqual(found, expected))
    throw new Error(`found ${JSON.stringify(found)} instead of ${JSON.stringify(expected)}`);
}

/** Returns the latest stage that any node has reached in the change of the ring of `epoch`. */
async function stageOf(host: ThreadHost, epoch: number): Promise<(typeof STAGES)[number]> {
  const reports = await host.ringReports();
  const { ring, progress } = host.membership;
  if (ring.epoch > epoch) return 'handing over';
  if (reports.some(({ isReading }) => isReading)) return 'reading';
  if ([...progress.values()].some(({ stage }) => stage === Stage.ready)) return 'ready';
  return reports.some(({ lacking }) => lacking !== null) ? 'fetching' : 'committed';
}
