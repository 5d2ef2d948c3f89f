/**
 * Checks that every call of another thread or process ends by its deadline (I38). The caller starts bursts of all
 * kinds of calls, and the host freezes among them for longer than any timeout. Once it has resumed, no write whose
 * error was definite may be stored.
 */

import { JobQueue } from '../../../lib/adapters/jobs.ts';
import { Counters } from '../../../lib/buckets/counters.ts';
import { json } from '../../../lib/core/base/json.ts';
import type { Prng } from '../../../lib/core/base/prng.ts';
import { isRingletError } from '../../../lib/core/errors.ts';
import { Cluster, type ClusterOptions } from '../../../lib/index.ts';
import type { VirtualPort } from '../../../lib/simulator/real-host/virtual-links.ts';
import { VirtualProcess } from '../../../lib/simulator/real-host/virtual-process.ts';
import { RemoteClient } from '../../../workers/transport/remote-client.ts';
import type { Application, HostDeployment } from './host-deployment.ts';
import { sleepIn } from './host-process.ts';
import { type CallTargets, HOT_KEY, type Row, TIMED_CALLS } from './timed-calls.ts';

export const DEADLINE_CHECKER = 'I38 deadlines';

export const FREEZES = [
  'host',
  'host of a thread',
  'successor',
  'starting host',
  'closing host',
] as const;

export interface DeadlineScenario {
  /** The process that freezes. After the host was killed, a starting host has only taken the lock, and a successor has started. */
  readonly freeze: (typeof FREEZES)[number];
  /** The time from the first call until the fault. */
  readonly delayMs: number;
  readonly bursts: readonly Burst[];
}

export interface Burst {
  /** A key of {@link TIMED_CALLS}. */
  readonly kind: string;
  readonly count: number;
  readonly startMs: number;
  readonly timeoutMs?: number | undefined;
}

interface DeadlineScene {
  readonly deployment: HostDeployment;
  readonly cluster: ClusterOptions;
  readonly requestTimeoutMs: number;
  readonly log: (line: string) => void;
}

interface Caller {
  readonly process: VirtualProcess;
  readonly store: CallTargets['store'];
}

interface MadeCall extends Burst {
  readonly id: string;
  readonly calledMs: number;
  endedMs: number;
  outcome: 'completed' | 'failed' | 'in doubt';
}

/** A call may end this long after its deadline, because the host's own error can be on its way. */
const SLACK_MS = 250;
/** Without an explicit timeout, a call fails at most this many default timeouts after the host has stopped responding. */
const DEFAULT_TIMEOUT_COUNT_MAX = 4;
const FROZEN_TIMEOUT_COUNT = 20;
const ROW_COUNT = 30;

export function drawDeadlineScenario(random: Prng, requestTimeoutMs: number): DeadlineScenario {
  const delayMs = random.int(random.pick([20, 200, requestTimeoutMs]));
  const kinds = [...random.shuffle(Object.keys(TIMED_CALLS)).slice(0, 12), ...HOT_KINDS];
  const bursts = kinds.map((kind) => ({
    kind,
    count: random.pick(HOT_KINDS.includes(kind) ? [10, 40] : [1, 3, 20]),
    startMs: random.int(1 + random.pick([0, delayMs, delayMs + 3 * requestTimeoutMs])),
    timeoutMs:
      TIMED_CALLS[kind]!.stepCount === null || random.chance(0.5)
        ? undefined
        : requestTimeoutMs * random.pick([0.3, 1, 3]),
  }));
  return { freeze: random.pick(FREEZES), delayMs, bursts };
}

const HOT_KINDS: readonly string[] = ['transaction on a hot key', 'transaction on a range'];

export class DeadlineWorkload {
  private readonly scenario: DeadlineScenario;
  private readonly scene: DeadlineScene;
  private readonly calls: MadeCall[] = [];

  constructor(scenario: DeadlineScenario, scene: DeadlineScene) {
    this.scenario = scenario;
    this.scene = scene;
  }

  /** Resolves to the first problem, or to `null`. */
  async play(): Promise<string | null> {
    const { deployment, requestTimeoutMs, log } = this.scene;
    const { loop } = deployment.machine;
    const host = [...deployment.applications].find(
      (one) => one.process === deployment.directory.owner,
    )!;
    log(JSON.stringify(this.scenario));
    const { process, store } =
      this.scenario.freeze === 'host of a thread'
        ? await this.startThread(host)
        : await this.startProcess();
    await sleepIn(loop, process, 0);
    const targets = await prepare(store);
    for (const burst of this.scenario.bursts)
      loop.schedule(burst.startMs, () => this.start(burst, targets), process);
    await deployment.sleep(this.scenario.delayMs);
    const frozen = await this.freeze(host);
    const frozenMs = loop.nowMs;
    log(`${frozen.name} is frozen`);
    await deployment.sleep(FROZEN_TIMEOUT_COUNT * requestTimeoutMs);
    const late = this.calls.flatMap((call) => this.lateness(call, frozenMs) ?? []);
    if (late.length > 0) return late[0]!;
    frozen.resume();
    await deployment.sleep(FROZEN_TIMEOUT_COUNT * requestTimeoutMs);
    await sleepIn(loop, process, 0);
    const problem = await this.checkOutcomes(targets);
    await deployment.sleep(0);
    process.kill();
    return problem;
  }

  /** Starts a client process that never takes over, and therefore never freezes. */
  private async startProcess(): Promise<Caller> {
    const { deployment, cluster } = this.scene;
    const process = new VirtualProcess(deployment.machine.loop, 'the caller');
    await sleepIn(deployment.machine.loop, process, 0);
    const options = { ...cluster, dataDir: deployment.directory.path, shared: true, host: false };
    return { process, store: await Cluster.open(options) };
  }

  /** A virtual thread pauses with its process, so this one is a process of its own that has the port. */
  private async startThread(host: Application): Promise<Caller> {
    const { loop } = this.scene.deployment.machine;
    const process = new VirtualProcess(loop, `a thread of ${host.process.name}`);
    await sleepIn(loop, host.process, 0);
    const port = await host.cluster!.client();
    (port as unknown as VirtualPort).moveTo(process);
    await sleepIn(loop, process, 100);
    return { process, store: await RemoteClient.connect(port) };
  }

  private async freeze(host: Application): Promise<VirtualProcess> {
    const { deployment, requestTimeoutMs } = this.scene;
    const { freeze, delayMs } = this.scenario;
    let frozen = host.process;
    if (freeze === 'successor' || freeze === 'starting host') {
      deployment.kill(host);
      const ownerOf = () => deployment.directory.owner as VirtualProcess | null;
      while (ownerOf() === null) await deployment.sleep(0.1);
      frozen = ownerOf()!;
      frozen.pause();
      if (freeze === 'starting host') return frozen;
      // The successor starts its nodes only shortly before the waiting calls time out.
      await deployment.sleep(0.8 * requestTimeoutMs);
      frozen.resume();
      await deployment.sleep(delayMs % 100);
    }
    if (freeze === 'closing host') {
      void deployment.close(host);
      await deployment.sleep(delayMs % 20);
    }
    frozen.pause();
    return frozen;
  }

  private start(burst: Burst, targets: CallTargets): void {
    const { loop } = this.scene.deployment.machine;
    const { kind, count, timeoutMs } = burst;
    for (let at = 0; at < count; at++) {
      const id = `${kind} ${this.calls.length}`;
      const call: MadeCall = {
        ...burst,
        ...{ id, calledMs: loop.nowMs, endedMs: Number.POSITIVE_INFINITY, outcome: 'completed' },
      };
      this.calls.push(call);
      void TIMED_CALLS[kind]!.start(targets, id, timeoutMs === undefined ? {} : { timeoutMs })
        .catch((error) => {
          if (!isRingletError(error)) throw error;
          call.outcome = error.definite ? 'failed' : 'in doubt';
          this.scene.log(
            `${id} has ${call.outcome === 'failed' ? 'failed' : 'an unknown outcome'}: ${error.message}`,
          );
        })
        .then(() => (call.endedMs = loop.nowMs));
    }
  }

  /** Describes a call that has missed its deadline, and otherwise returns `null`. */
  private lateness(call: MadeCall, frozenMs: number): string | null {
    const { id, kind, calledMs, endedMs, timeoutMs } = call;
    const { requestTimeoutMs } = this.scene;
    const { stepCount } = TIMED_CALLS[kind]!;
    const stalledMs = Math.max(calledMs, frozenMs);
    const deadlineMs =
      timeoutMs === undefined
        ? stalledMs + DEFAULT_TIMEOUT_COUNT_MAX * requestTimeoutMs
        : (stepCount === 1 ? calledMs : stalledMs) + stepCount! * timeoutMs;
    if (endedMs <= deadlineMs + SLACK_MS) return null;
    const timeout =
      timeoutMs === undefined ? 'the default timeout' : `a timeout of ${timeoutMs} ms`;
    const end = Number.isFinite(endedMs)
      ? `ended ${Math.round(endedMs - deadlineMs)} ms after its deadline`
      : 'has not ended while the host was frozen';
    return `${id} with ${timeout} ${end}`;
  }

  private async checkOutcomes(targets: CallTargets): Promise<string | null> {
    for (const { id, kind, outcome } of this.calls) {
      const { isApplied } = TIMED_CALLS[kind]!;
      if (isApplied === undefined || outcome === 'in doubt') continue;
      if ((await isApplied(targets, id)) !== (outcome === 'completed'))
        return `${id} has ${outcome}, but its write is ${outcome === 'failed' ? 'stored' : 'lost'}`;
    }
    return null;
  }
}

async function prepare(store: CallTargets['store']): Promise<CallTargets> {
  const rows = store.map<Row>('rows', { indexes: { byId: 'id' } });
  const logs = store.map<string[]>('logs');
  const bucket = store.bucket('values', { codec: json<string>(), lastWriterWins: true });
  const entries = Array.from({ length: ROW_COUNT }, (_, at): [string, Row] => [
    `row ${at}`,
    { id: `row ${at}` },
  ]);
  await Promise.all([
    rows.setMany(entries),
    store.map<Row>('backfilled').setMany(entries),
    logs.set(HOT_KEY, []),
  ]);
  await rows.count({ index: 'byId' });
  const counters = new Counters(store, 'counters');
  return { store, rows, logs, bucket, counters, queue: new JobQueue<string>(store, 'jobs') };
}
