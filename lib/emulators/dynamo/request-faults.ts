/**
 * Fault injection for DynamoDB item requests: throttling, conflicts, stale reads, lost responses
 * and partial batches.
 *
 * Invariant: faults are injected only into valid requests, and all random draws for a request are
 * made before it executes. The same requests in the same order therefore always get the same
 * faults.
 */
import { isDeepStrictEqual } from 'node:util';
import type { FaultName } from '../fault-options.ts';
import { type DrawnRequest, type FaultDraws, undisturbed } from '../faults.ts';
import { STALE_MS } from '../link-faults.ts';
import type { Sender } from '../sender.ts';
import { DynamoError, toDynamoError } from './errors.ts';
import type { AppliedWrite } from './exchange.ts';
import { type NamedRequest, nameOfRequest } from './request-names.ts';
import { type Catalog, notFound } from './tables/catalog.ts';
import { ReplicationLag } from './tables/recent-changes.ts';
import type { Table } from './tables/table.ts';
import { type ReadConsistency, STRONGLY_CONSISTENT } from './tables/table-items.ts';
import { conflict } from './tables/transaction-locks.ts';
import {
  CapacityCharge,
  type ConsumedCapacity,
  type RequestKind,
  type ThrottlingReason,
} from './throughput.ts';
import { arnOf } from './values/arns.ts';
import { nameOfKey, namesOf, type PrimaryKey } from './values/key-schema.ts';

/** The context of a request: its operation, the fault configuration, and its client. */
export interface RequestContext {
  readonly operation: string;
  readonly faults: FaultDraws;
  readonly client?: WaitingClient | undefined;
  readonly sender: Sender | null;
}

export interface RequestFaults
  extends Pick<FaultDraws, 'options'>,
    Pick<DrawnRequest, 'draw' | 'toss' | 'inject' | 'mayInject' | 'isTried'> {
  /**
   * The capacity that the request takes from the token buckets that throttle its tables. It is
   * absent if throughput is not limited.
   */
  readonly charge?: CapacityCharge;
  /** A long read stops early if this client disconnects. */
  readonly client?: WaitingClient | undefined;
  readonly sender: Sender | null;
  /**
   * Creates the simulated replication lag for a stale read, which may miss the changes of the last
   * `ms` milliseconds.
   */
  readonly openLag: (ms: number) => ReplicationLag;
  /**
   * Reports whether a retry of this write would change the item or the response. The callback is
   * present only under `ringlet try`.
   */
  readonly reportRetryEffect?: (isObservable: boolean) => void;
  /** Reports an applied write. The callback is present only under `ringlet try`. */
  readonly reportWrite?: (write: AppliedWrite) => void;
}

/** The fault hooks for a request into which nothing is injected. */
export const faultFree: RequestFaults = {
  ...undisturbed,
  options: {},
  sender: null,
  openLag: () => new ReplicationLag(0),
};

export interface WaitingClient {
  readonly isDisconnected: boolean;
}

/** Executes a request that has already been validated. */
export type PreparedRequest = (faults: RequestFaults) => Promise<object>;

export interface RequestTarget {
  readonly kind: RequestKind;
  readonly tables: readonly string[];
  /** The name of the index that the request reads, if any. */
  readonly index?: string | null | undefined;
  /**
   * True for a batch, which reserves capacity for each of its items separately (see
   * {@link drawUnprocessed}).
   */
  readonly isBatch?: boolean;
  readonly request: NamedRequest;
}

/**
 * Executes a prepared request with fault injection.
 * @throws {DynamoError} a throttling error, ResourceNotFoundException or
 * TransactionConflictException before execution; InternalServerError after an applied write, to
 * simulate a lost response; or the request's own errors
 */
export async function withFaults(
  catalog: Catalog,
  perform: PreparedRequest,
  target: RequestTarget,
  { operation, faults, client, sender }: RequestContext,
): Promise<object> {
  const { options } = faults;
  if (!faults.isOn) return perform({ ...faultFree, options, client, sender });
  const request = faults.begin(operation, await nameOfRequest(catalog, target.request), sender);
  const writes: AppliedWrite[] = [];
  const keyNames = request.isTried ? await keyNamesOf(catalog, target.tables) : NO_KEY_NAMES;
  const exchange = { request: target.request, writes, keyNames };
  const hooks = request.isTried && { reportWrite: (write: AppliedWrite) => writes.push(write) };
  let response: object;
  try {
    const given = { options, client, sender, ...hooks };
    response = await execute(catalog, perform, target, request, given);
  } catch (error) {
    request.end({ ...exchange, response: null, error: toDynamoError(error) });
    throw error;
  }
  request.end({ ...exchange, response, error: null });
  return response;
}

const NO_KEY_NAMES: ReadonlyMap<string, readonly string[]> = new Map();

async function keyNamesOf(
  catalog: Catalog,
  tables: readonly string[],
): Promise<ReadonlyMap<string, readonly string[]>> {
  const found = await Promise.all(tables.map((name) => catalog.table(name)));
  return new Map(found.map(({ record }) => [record.name, namesOf(record.keys)]));
}

async function execute(
  catalog: Catalog,
  perform: PreparedRequest,
  target: RequestTarget,
  request: DrawnRequest,
  context: Pick<RequestFaults, 'options' | 'client' | 'sender' | 'reportWrite'>,
): Promise<object> {
  const { kind } = target;
  const { options } = context;
  await injectRejections(catalog, target, request);
  let isResponseLost = kind === 'Write' && !request.isTried && request.draw('lostAnswers');
  const charge = CapacityCharge.begin(kind, options);
  // The fault decisions are recorded, so that a read can be replayed without lag to see whether its
  // result was stale.
  const decisions: boolean[] = [];
  const recordDecision = (decision: boolean) => {
    decisions.push(decision);
    return decision;
  };
  const lags: ReplicationLag[] = [];
  let isRetryObservable = false;
  const given: RequestFaults = {
    draw: (fault, part) => recordDecision(request.draw(fault, part)),
    toss: request.toss,
    inject: (fault) => recordDecision(request.inject(fault)),
    mayInject: (fault) => recordDecision(request.mayInject(fault)),
    ...(request.isTried && {
      reportRetryEffect: (isObservable: boolean) => {
        isRetryObservable = isObservable;
      },
    }),
    isTried: request.isTried,
    ...context,
    openLag: (ms: number) => {
      const lag = new ReplicationLag(ms, request.mayMiss, target.index ?? undefined);
      lags.push(lag);
      return lag;
    },
  };
  if (charge !== null && !target.isBatch) await reserveCapacity(charge, catalog, target, request);
  const response = await perform(charge === null ? given : { ...given, charge });
  charge?.settle((response as { readonly ConsumedCapacity?: ConsumedCapacity }).ConsumedCapacity);
  isResponseLost ||= isRetryObservable && request.draw('lostAnswers');
  if (isResponseLost) throw new DynamoError('InternalServerError', 'Internal server error');
  const missed = lags.flatMap((lag) => [...lag.missed]);
  if (missed.length === 0) return response;
  const next = () => decisions.shift() ?? false;
  const applicable = new Set<FaultName>();
  const repeated = {
    ...given,
    draw: next,
    inject: (fault: FaultName) => {
      applicable.add(fault);
      return next();
    },
    mayInject: next,
    openLag: faultFree.openLag,
  };
  // If rereading without lag fails because too few nodes are up, the first result is assumed not to
  // be stale.
  const current = await perform(repeated).catch(() => response);
  if (isDeepStrictEqual(current, response)) return response;
  const isLate = target.index != null && Boolean(options.indexLagMs);
  const isMet = request.inject(isLate ? 'indexLagMs' : 'staleReads');
  if (request.isTried) for (const lag of lags) lag.catchUp();
  if (isMet) return response;
  // This run only records which faults apply. Some apply only to items that the lag has hidden.
  for (const fault of applicable) request.inject(fault);
  return current;
}

/**
 * Injects the faults that reject a request before it executes.
 * @throws {DynamoError} ResourceNotFoundException, TransactionConflictException or a throttling
 * error
 */
async function injectRejections(
  catalog: Catalog,
  { kind, tables, isBatch = false, request: given }: RequestTarget,
  request: DrawnRequest,
): Promise<void> {
  const isCreating = tables.some((name) => catalog.isCreating(name));
  if (isCreating && request.mayInject('tableLagMs') && request.inject('tableLagMs'))
    throw notFound();
  if (request.draw('throttled')) {
    const reasonFor = async (name: string) => {
      // An on-demand table has no provisioned throughput, so its throttling reason names the limit
      // of a partition (`KeyRange`) instead.
      const isOnDemand = (await catalog.find(name))?.record.billingMode === 'PAY_PER_REQUEST';
      const limit = isOnDemand ? 'KeyRange' : 'Provisioned';
      return { reason: `Table${kind}${limit}ThroughputExceeded`, resource: arnOf(name) };
    };
    throw throttled(await Promise.all(tables.map(reasonFor)));
  }
  const isSingle = !isBatch && !('TransactItems' in given) && !('TransactStatements' in given);
  // Under `ringlet try`, a single write conflicts only with a transaction that is really in flight.
  if (kind === 'Read' || !isSingle || request.isTried) return;
  const table = await catalog.table(tables[0]!);
  if (!catalog.transactionLocks.hasWritten(table.items)) return;
  if (request.draw('conflicts')) throw conflict();
}

/**
 * Chooses the replica and the simulated lag for a read.
 * @param isIndex True for a global index, to which `indexLagMs` applies.
 */
export function chooseConsistency(
  { options, draw, mayInject, openLag }: RequestFaults,
  isConsistent: boolean | undefined,
  isIndex = false,
): ReadConsistency {
  if (isConsistent) return STRONGLY_CONSISTENT;
  const { staleReads, indexLagMs = 0 } = options;
  const indexMs = isIndex && indexLagMs > 0 && mayInject('indexLagMs') ? indexLagMs : 0;
  const ms = Math.max(indexMs, draw('staleReads') ? STALE_MS : 0);
  if (ms > 0) return { copy: undefined, lag: openLag(ms) };
  // The `staleReads` fault selects at random which reads are stale. This read was not selected, so
  // it must be strongly consistent while that fault is on.
  return staleReads ? STRONGLY_CONSISTENT : ANY_REPLICA;
}

const ANY_REPLICA: ReadConsistency = { copy: 'any', lag: null };

/**
 * Reserves the minimum cost of a request from each of its tables.
 * @throws {DynamoError} a throttling error if a table has no capacity left
 */
async function reserveCapacity(
  charge: CapacityCharge,
  catalog: Catalog,
  { tables, index }: RequestTarget,
  request: DrawnRequest,
): Promise<void> {
  for (const name of tables) {
    const reason = charge.reserve(await catalog.table(name), index);
    if (reason === null) continue;
    request.inject('burstSeconds');
    throw throttled([reason]);
  }
}

/** Returns the throttling error for these reasons. Its type depends on the billing mode of the tables. */
function throttled(reasons: readonly ThrottlingReason[]): DynamoError {
  if (reasons.every(({ reason }) => reason.endsWith('MaxOnDemandThroughputExceeded'))) {
    return new DynamoError(
      'ThrottlingException',
      'Throughput exceeds the maximum OnDemandThroughput configured on table or index',
      { throttlingReasons: reasons },
    );
  }
  if (reasons.every(({ reason }) => reason.endsWith('KeyRangeThroughputExceeded'))) {
    return new DynamoError(
      'ThrottlingException',
      'Throughput exceeds the current capacity of your table or index. DynamoDB is automatically scaling your table or index so please try again shortly.',
      { throttlingReasons: reasons },
    );
  }
  return new DynamoError(
    'ProvisionedThroughputExceededException',
    'The level of configured provisioned throughput for the table was exceeded. Consider increasing your provisioning level with the UpdateTable API.',
    { ThrottlingReasons: reasons },
  );
}

/**
 * Decides which items of a batch are left unprocessed. At least one is always processed, so a
 * client that retries the rest makes progress.
 * @param refs The table and key of each item.
 * @throws {DynamoError} a throttling error if no table has capacity left
 */
export function drawUnprocessed(
  faults: RequestFaults,
  refs: readonly { readonly table: Table; readonly key: PrimaryKey }[],
): boolean[] {
  const isUnprocessed = refs.map(
    ({ table, key }) =>
      refs.length > 1 && faults.draw('partialBatches', `${table.record.name} ${nameOfKey(key)}`),
  );
  if (!isUnprocessed.includes(false)) isUnprocessed[0] = false;
  const { charge } = faults;
  if (charge === undefined) return isUnprocessed;
  const reasons = new Map<string, ThrottlingReason>();
  for (const [index, { table }] of refs.entries()) {
    const reason = isUnprocessed[index] ? null : charge.reserve(table);
    if (reason === null) continue;
    isUnprocessed[index] = true;
    reasons.set(reason.resource, reason);
  }
  if (!isUnprocessed.includes(false)) throw throttled([...reasons.values()]);
  return isUnprocessed;
}
