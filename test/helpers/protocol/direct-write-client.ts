/**
 * A client that sends map writes directly, and whose nodes are played by the test. The test controls
 * the clock and the rounds of the event loop, and decides how each node replies.
 */
import { Client, type RequestSettings } from '../../../lib/client/client.ts';
import {
  type ActorAddress,
  clientAddress,
  mapPrefix,
  type PartitionId,
  recordKey,
} from '../../../lib/core/base/address.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { encodeSequencedRecord } from '../../../lib/core/clock/sequenced-record.ts';
import { NO_EXPIRY } from '../../../lib/core/clock/version-set.ts';
import { defaultLimits, type Limits } from '../../../lib/core/config/limits.ts';
import {
  type ClientPut,
  clientPut,
  type DirectPut,
  type DirectWriteStatus,
  directPutReply,
  type Message,
  MessageKind,
} from '../../../lib/core/protocol/messages.ts';
import { createMembers, createRing } from '../../../lib/core/ring/ring.ts';
import { nodesOn } from '../cluster/on-disks.ts';
import { settingsOf } from '../cluster/request-settings.ts';
import { equalMembers } from './ring-members.ts';

export const PARTITION = 0 as PartitionId;
const PREFIX = mapPrefix('m');

/** A message that the client has sent to a node. */
export interface Sent<Kind extends Message> {
  readonly node: ActorAddress;
  readonly message: Kind;
}

interface Options {
  /** The disk layout of the three nodes, such as `xxy`. @default one disk */
  readonly disks?: string;
  readonly limits?: Partial<Limits>;
}

interface WriteOptions extends Partial<RequestSettings> {
  readonly valueBytes?: number;
}

export class DirectWriteClient {
  readonly client: Client;
  /** The direct writes that no node has replied to yet, oldest first. */
  readonly inFlight: Sent<DirectPut>[] = [];
  /** The writes that went to a coordinator. */
  readonly relayed: Sent<ClientPut>[] = [];
  /** The nodes that were told to run anti-entropy. */
  readonly repairers: ActorAddress[] = [];
  /** The outcome of each finished write: `stored`, or its error code and whether it is definite. */
  readonly outcomes = new Map<string, string>();
  /** One entry for each request that the client has counted in its metrics. */
  readonly counted: string[] = [];
  /** Set this to make the link reject all messages, as it does when its send buffer is full. */
  isLinkFull = false;
  private nowMs = 0;
  private sequenceNumber = 0;
  private commitNumber = 0;
  private readonly nextRound: (() => void)[] = [];

  constructor({ disks, limits }: Options = {}) {
    const members =
      disks === undefined
        ? equalMembers(3)
        : createMembers(nodesOn(disks).map((node) => ({ ...node, weight: 1 })));
    const hashSeed = { high: 1, low: 2 };
    this.client = new Client({
      address: clientAddress(0),
      ring: createRing({ partitionCount: 8, replicationFactor: 3, members, hashSeed }),
      random: new Prng(1),
      limits: { ...defaultLimits, ...limits },
      link: {
        send: (_source, node, message) => this.onSend(node, message),
        flush: () => {},
        keepSweeping: () => {},
        setTimer: () => {},
        nowMs: () => this.nowMs,
        threadOf: () => 0,
        inNextRound: (callback) => this.nextRound.push(callback),
      },
      forcesDirectWrite: () => true,
      onEnded: (operation, _latencyMs, hasFailed) =>
        this.counted.push(`${operation} ${hasFailed ? 'failed' : 'succeeded'}`),
    });
  }

  /** Records a copy of the message, because the client modifies its objects after it sends them. */
  private onSend(node: ActorAddress, message: Message): boolean {
    if (this.isLinkFull) return false;
    if (message.kind === MessageKind.RoutedRequest) return this.onSend(node, message.request);
    if (message.kind === MessageKind.ClientPut) {
      this.relayed.push({ node, message: clientPut(message) });
    } else if (message.kind === MessageKind.DirectPut) {
      const copies = message.copies.map((copy) => ({ ...copy }));
      this.inFlight.push({ node, message: { ...message, copies } });
    } else if (message.kind === MessageKind.RangeOwed) this.repairers.push(node);
    return true;
  }

  /** Starts a write with N=3 and W=2, and returns its record. It is sent in the next round. */
  write(key: string, { valueBytes = 1, ...own }: WriteOptions = {}): Uint8Array {
    const sequenceNumber = ++this.sequenceNumber;
    const value = new Uint8Array(valueBytes);
    const record = encodeSequencedRecord({ sequenceNumber, value, expiresMs: NO_EXPIRY }, 3);
    this.client.startPut(
      PARTITION,
      recordKey(PREFIX, key),
      { record, sequenceNumber },
      { ...settingsOf({ n: 3, r: 2, w: 2, strict: true }), ...own },
      () => this.outcomes.set(key, 'stored'),
      ({ code, definite }) =>
        this.outcomes.set(key, `${code} ${definite ? 'definite' : 'indefinite'}`),
    );
    return record;
  }

  /** Runs rounds of the event loop until the client has nothing more to do. */
  runRounds(): void {
    while (this.nextRound.length > 0) this.nextRound.shift()!();
  }

  /** Advances the clock, and lets the client check its timeouts. */
  advance(durationMs: number): void {
    this.nowMs += durationMs;
    this.client.sweep();
    this.runRounds();
  }

  /** Returns the keys of the records that are in flight to a node. */
  keysTo(node: ActorAddress): string[] {
    return this.inFlight
      .filter((sent) => sent.node === node)
      .flatMap(({ message }) => message.copies.map(({ key }) => key.slice(PREFIX.length)));
  }

  /**
   * Makes a node reply to all of its messages in flight.
   *
   * @param epoch The node's tombstone GC epoch.
   * @param countMax Limits the replies to this many of the oldest messages.
   * @returns The number of the commit that the last reply reported.
   */
  reply(
    node: ActorAddress,
    status: DirectWriteStatus = 'stored',
    epoch = 0,
    countMax?: number,
  ): number {
    for (const sent of this.inFlight.filter((other) => other.node === node).slice(0, countMax)) {
      this.inFlight.splice(this.inFlight.indexOf(sent), 1);
      const { requestId, answer, copies } = sent.message;
      const progress = { incarnation: 7, commitNumber: ++this.commitNumber };
      const others =
        status === 'stored' ? [] : copies.map((_, index) => ({ index, status, epoch }));
      const reply = directPutReply({ requestId, answer, progress, status: 'stored', others });
      this.client.receive(node, reply);
    }
    this.runRounds();
    return this.commitNumber;
  }

  /** Acknowledges all messages in flight. */
  replyToAll(): void {
    for (const node of new Set(this.inFlight.map((sent) => sent.node))) this.reply(node);
  }

  /** The nodes whose last message in flight allows them to defer their fsync. */
  get deferring(): ActorAddress[] {
    const modes = new Map(this.inFlight.map(({ node, message }) => [node, message.answer]));
    return [...modes.keys()].filter((node) => modes.get(node) === 'late');
  }
}
