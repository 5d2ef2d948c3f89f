/**
 * The workload that checks the rules of a client's calls (I36). It makes bursts of calls on a few items without
 * awaiting them. Some of the calls are aborted or have short timeouts, and the window is often tiny.
 *
 * - **Order** is checked throughout (`call-order.ts`).
 * - **Independence:** a call without a signal is never aborted. Once the faults are healed, the callers that give up
 *   neither fail the others, nor make their callbacks run again.
 * - **Liveness:** under a steady load on one key, errors end within two timeouts after a stall of all nodes.
 * - **Close** settles every call and starts no callback. With `drain`, the earlier calls succeed.
 */

import type { ActorAddress } from '../../../lib/core/base/address.ts';
import { problemOf } from '../../../lib/core/errors.ts';
import type { ItemOptions } from '../../../lib/maps/api/options/options.ts';
import type { ClusterMap } from '../../../lib/maps/api/public/cluster-map.ts';
import { runSnapshot } from '../../../lib/maps/api/transactions/run-snapshot.ts';
import { runTransaction } from '../../../lib/maps/api/transactions/run-transaction.ts';
import { transact } from '../../../lib/maps/api/transactions/transact.ts';
import { checkCallOrder, type ItemStep, type OrderedCall } from '../checkers/call-order.ts';
import type { BulkProcess } from './bulk-process.ts';
import type { NodeFaults } from './deployment.ts';
import type { Workload, WorkloadOptions } from './workload.ts';

type Value = { readonly number: number };

const KEYS = ['a', 'b', 'c', 'd'];
/** Callback transactions write only this item, because later calls may overtake them. */
const LOOSE_KEY = 'loose';
const KINDS = [
  ...['get', 'get', 'getMany', 'set', 'update', 'update', 'delete', 'transact', 'setMany'],
  ...['snapshot', 'transaction', 'loose get', 'loose set'],
] as const;
const CALL_COUNT = 24;
const IMPATIENT_RATE = 0.25;
/** The fraction of rounds in which the host exits during the calls, if it is another process. */
const FAILOVER_RATE = 0.3;
const LINGER_MS = 30;
/** The duration of a slow fsync, and of a stall, as fractions of the timeout. */
const SLOW_FRACTION = 1 / 40;
const STALL_FRACTION = 1.5;

export class RulesWorkload implements Workload {
  private readonly options: WorkloadOptions;
  /** The only client, from the first burst on. */
  private process!: BulkProcess;
  private readonly hasIndex: boolean;
  private readonly calls: OrderedCall[] = [];
  /** While this is set, only the callers that give up may fail. */
  private isHealthy = false;
  private isClosed = false;
  /** True while snapshots stay open for a moment after their reads. */
  private lingers = false;
  /** The snapshots that have exceeded their documented share of a tiny memory budget. */
  private readonly overBudget = new Set<OrderedCall>();

  constructor(options: WorkloadOptions) {
    this.options = options;
    this.hasIndex = options.random.chance(0.5);
  }

  async playRound(): Promise<void> {
    const { deployment, random, time } = this.options;
    const calls: Promise<boolean>[] = [];
    let isRunning = true;
    const onFailover = (): void => {
      if (isRunning) calls.push(this.start('set', random.shuffle([...KEYS]), {}));
    };
    const failsOver = !this.isHealthy && random.chance(FAILOVER_RATE);
    this.lingers = failsOver;
    if (failsOver) void time.sleep(random.int(20)).then(() => deployment.failOver(onFailover));
    for (let count = failsOver ? 2 : 1; count > 0; count--)
      calls.push(...(await this.startBurst(IMPATIENT_RATE)));
    await Promise.all(calls);
    isRunning = false;
    this.lingers = false;
    await Promise.all(calls);
  }

  finalSteps(): readonly (() => Promise<boolean>)[] {
    // While a dead node is being removed, the reads that need all replicas still fail.
    const succeed = async () =>
      this.options.deployment.isRingSettled &&
      (await Promise.all(await this.startBurst(0))).every(Boolean);
    const once = (step: () => Promise<void>) => () => step().then(() => true);
    const checks = [
      () => this.checkIndependence(),
      () => this.checkLiveness(),
      () => this.checkClose(),
    ];
    return checks.flatMap((check) => [succeed, once(check)]);
  }

  check(): void {
    const problem = checkCallOrder(this.calls);
    if (problem !== null) this.options.report(problem);
  }

  private async checkIndependence(): Promise<void> {
    this.isHealthy = true;
    await this.playRound();
    this.isHealthy = false;
  }

  private async checkLiveness(): Promise<void> {
    const { time, requestTimeoutMs: timeoutMs, report, sometimes } = this.options;
    const slowMs = SLOW_FRACTION * timeoutMs;
    const update = () => this.start('update', ['a'], {});
    await this.onEachNode((faults, node) => faults.slowDisk(node, slowMs));
    const startMs = time.nowMs;
    await update();
    const latencyMs = Math.max(slowMs, time.nowMs - startMs);
    // Only a large window lets the updates share enough commits to outpace single ones. Each update
    // also writes its own index entries, so the client must be able to send those concurrently.
    const { clientRunningCountMax, clientSentCountMax } = this.process.environment.limits;
    const isLarge = clientRunningCountMax > 2 && (!this.hasIndex || clientSentCountMax > 2);
    const intervalMs = isLarge ? latencyMs / 2 : 3 * latencyMs;
    const calls: Promise<void>[] = [];
    let failedMs = 0;
    const record = (hasSucceeded: boolean): void => {
      if (!hasSucceeded) failedMs = time.nowMs;
    };
    const offer = async (durationMs: number): Promise<void> => {
      for (const endMs = time.nowMs + durationMs; time.nowMs < endMs; await time.sleep(intervalMs))
        calls.push(update().then(record));
    };
    await this.onEachNode((faults, node) => faults.pause(node));
    await offer(STALL_FRACTION * timeoutMs);
    await this.onEachNode((faults, node) => faults.resume(node));
    const healedMs = time.nowMs;
    await offer(2.25 * timeoutMs);
    await Promise.all(calls);
    await this.onEachNode((faults, node) => faults.slowDisk(node, 0));
    sometimes('rules: a stall fails the updates of a hot key', failedMs > 0);
    if (failedMs > healedMs + 2 * timeoutMs)
      report(`an update failed ${Math.round(failedMs - healedMs)} ms after the stall had ended`);
  }

  private async onEachNode(act: (faults: NodeFaults, node: ActorAddress) => void): Promise<void> {
    const { deployment } = this.options;
    await deployment.inject((faults) => {
      for (const node of deployment.upNodes) act(faults, node);
    });
    await this.process.enter();
  }

  private async checkClose(): Promise<void> {
    const { random, time, report } = this.options;
    const drains = random.chance(0.5);
    const calls = await this.startBurst(0);
    const before = this.calls.slice(-CALL_COUNT);
    if (drains) await this.process.items.admission!.drain();
    this.isClosed = true;
    this.process.close();
    await Promise.race([Promise.all(calls), time.sleep(this.options.deployment.closeMsMax)]);
    const cut = before.find((call) =>
      drains
        ? call.status !== 'completed' && !this.overBudget.has(call)
        : call.status === 'pending',
    );
    if (cut !== undefined)
      report(`after close(), call ${cut.number} (${cut.name}) is ${cut.status}`);
  }

  /** Returns a promise for each call, which says whether it has succeeded. */
  private async startBurst(impatientRate: number): Promise<Promise<boolean>[]> {
    const { deployment, random, time, requestTimeoutMs } = this.options;
    this.process ??= await deployment.reserve();
    await this.process.enter();
    const calls: Promise<boolean>[] = [];
    while (calls.length < CALL_COUNT) {
      if (random.chance(0.15)) await time.sleep(random.int(10));
      const patienceMs = 1 + random.int(1 + random.int(Math.ceil(requestTimeoutMs / 40)));
      const aborter = new AbortController();
      const isImpatient = random.chance(impatientRate);
      const given = random.chance(0.5) ? { timeoutMs: patienceMs } : { signal: aborter.signal };
      if (isImpatient) void time.sleep(patienceMs).then(() => aborter.abort());
      const keys = random.shuffle([...KEYS]).slice(0, 2 + random.int(3));
      calls.push(this.start(random.pick(KINDS), keys, isImpatient ? given : {}));
    }
    return calls;
  }

  private async start(name: string, keys: readonly string[], given: ItemOptions): Promise<boolean> {
    const { log, report, sometimes } = this.options;
    const number = this.calls.length + 1;
    const steps: ItemStep[] = [];
    const isLoose = ['snapshot', 'transaction', 'loose get', 'loose set'].includes(name);
    const call: OrderedCall = { number, name, steps, isLoose, status: 'pending' };
    const isPatient = given.signal === undefined && given.timeoutMs === undefined;
    let runCount = 0;
    const onCallback = (): void => {
      runCount++;
      if (this.isClosed) report(`the callback of call ${number} (${name}) started after close()`);
    };
    this.calls.push(call);
    const { status, error } = await this.process.endOf(
      this.run(call, steps, keys, given, onCallback),
    );
    call.status = status;
    const reason = error === undefined ? '' : `: ${problemOf(error)}`;
    log(`rules: call ${number}: ${name} ${JSON.stringify([steps, given])} (${status})${reason}`);
    sometimes(
      'rules: a caller gives up a write with an unknown outcome',
      !isPatient && status === 'in doubt',
    );
    if (error?.code === 'RINGLET_ABORTED' && given.signal === undefined)
      report(`call ${number} (${name}) was aborted without a signal`);
    if (name === 'snapshot' && reason.includes('limits.memoryBytesMax')) this.overBudget.add(call);
    if (this.isHealthy && isPatient && error !== undefined && !this.overBudget.has(call))
      report(`call ${number} (${name}) failed beside callers that gave up${reason}`);
    if (this.isHealthy && runCount > 1 && name !== 'transaction')
      report(`the callback of call ${number} (${name}) ran ${runCount} times on a healthy cluster`);
    return status === 'completed';
  }

  /** Checks that the commit of a callback transaction has followed the client's earlier writes of its item. */
  private async checkCommitOrder(map: ClusterMap<Value>, number: number): Promise<void> {
    const { result } = await this.process.endOf(map.get(LOOSE_KEY));
    const found = result && this.calls[result.number - 1]!;
    if (found?.name === 'loose set' && found.number < number)
      this.options.report(`the commit of call ${number} has overtaken call ${found.number} (set)`);
  }

  /** Makes a call synchronously, and adds its steps. */
  private async run(
    { name, number }: OrderedCall,
    steps: ItemStep[],
    keys: readonly string[],
    given: ItemOptions,
    onCallback: () => void,
  ): Promise<void> {
    const { environment, items } = this.process;
    // A new map object must declare its index before it writes.
    const map: ClusterMap<Value> = this.process.map(
      this.hasIndex ? { indexes: { byNumber: 'number' } } : {},
    );
    const key = name.startsWith('loose') ? LOOSE_KEY : keys[0]!;
    const value = { number };
    const willWrite = (own: readonly string[], written = number) =>
      steps.push(...own.map((one) => ({ key: one, written })));
    const see = (own: readonly string[], values: readonly (Value | undefined)[]): void => {
      for (const [at, one] of own.entries()) {
        steps[at] ??= { key: one };
        steps[at].found = values[at]?.number ?? 0;
      }
    };
    switch (name) {
      case 'getMany':
        return see(keys, await map.getMany(keys, given));
      case 'set':
      case 'loose set':
        willWrite([key]);
        return void (await map.set(key, value, given));
      case 'delete':
        willWrite([key], 0);
        return void (await map.delete(key, given));
      case 'setMany': {
        willWrite(keys);
        const entries = keys.map((one) => [one, value] as const);
        const writing = map.setMany(entries, given);
        entries.length = 0;
        return await writing;
      }
      case 'update':
      case 'transact': {
        const own = name === 'update' ? [key] : keys;
        const change = (values: readonly (Value | undefined)[]): Value[] => {
          onCallback();
          see(own, values);
          return own.map(() => value);
        };
        willWrite(own);
        if (name === 'update')
          return void (await map.update(key, (old) => change([old])[0]!, given));
        return void (await transact(
          items,
          own.map((one) => [map, one] as const),
          change,
          given,
        ));
      }
      case 'snapshot':
        return await runSnapshot(
          environment,
          async (view) => {
            onCallback();
            see([...keys, LOOSE_KEY], await view.map(map).getMany([...keys, LOOSE_KEY]));
            // A handover waits for a snapshot that is still open, and delays the later ones.
            if (this.lingers) await this.options.time.sleep(LINGER_MS);
          },
          given,
        );
      case 'transaction':
        await runTransaction(
          environment,
          async (tx) => {
            onCallback();
            if (number % 2 === 0) await tx.map(map).delete(LOOSE_KEY);
            else await tx.map(map).set(LOOSE_KEY, value);
          },
          given,
        );
        return void this.checkCommitOrder(map, number);
      default:
        return see([key], [await map.get(key, given)]);
    }
  }
}
