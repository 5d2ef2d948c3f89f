/**
 * The host's side of the ring changes that one client process commits.
 *
 * Invariants:
 * 1. A client adds nodes only while it is first in the host's commit queue, so two plans never
 *    assign the same address.
 * 2. A client loses its place when it disconnects or stalls, so it cannot block other processes.
 */
import { NODE_COUNT_MAX } from '../../lib/core/base/address.ts';
import { isBytes } from '../../lib/core/base/bytes.ts';
import { isInteger } from '../../lib/core/base/check.ts';
import { resolveNode } from '../../lib/core/config/node-options.ts';
import { RingletError } from '../../lib/core/errors.ts';
import { decodeMembershipState } from '../../lib/core/ring/membership-codec.ts';
import { isKnownToMembers } from '../host/host-ring.ts';
import type { ThreadHost } from '../host/thread-host.ts';
import { clearTimeout, type HostTimer, setTimeout } from '../system/host-time.ts';
import type { Served } from '../transport/call-port.ts';
import { checkValid } from '../transport/formats.ts';
import type { CommitMethods } from './host-messages.ts';

/** A client loses its place after this time without progress. */
const STALL_MS_MAX = 60_000;

export class ClientCommits {
  private readonly host: () => ThreadHost;
  private readonly sendView: () => void;
  /** Gives up the client's place. It is `null` while the client has none. */
  private release: (() => void) | null = null;
  private stallTimer: HostTimer | null = null;
  /** The latest step of the commit, which must finish before the next commit starts. */
  private lastStep: Promise<void> = Promise.resolve();

  constructor(host: () => ThreadHost, sendView: () => void) {
    this.host = host;
    this.sendView = sendView;
  }

  readonly methods: Served<CommitMethods> = {
    beginCommit: (_, signal) => this.begin(signal),
    endCommit: async () => this.end(),
    addNode: ({ member: { address, ...options }, folder }) =>
      this.runStep((host) => {
        const { id, weight, rack } = resolveNode({ ...options, folder });
        const isNew = host.nodes.every((node) => node.id !== id && node.address !== address);
        checkValid(isNew && isInteger(address, 0, NODE_COUNT_MAX - 1), 'joining node');
        return host.addNode({ address, id, weight, rack }, folder);
      }),
    discardNode: (address) =>
      this.runStep((host) => {
        checkValid(!isKnownToMembers(host.membership, address), 'node to discard');
        return host.discardNode(address);
      }),
    learnRing: async (state) => {
      checkValid(isBytes(state), 'membership state');
      this.host().learnRing(decodeMembershipState(state));
      this.sendView();
    },
  };

  private begin(signal: AbortSignal | null): Promise<void> {
    const begun = Promise.withResolvers<void>();
    const commit = async (): Promise<void> => {
      signal?.throwIfAborted();
      const ended = Promise.withResolvers<void>();
      this.release = ended.resolve;
      this.restartStallTimer();
      this.sendView();
      begun.resolve();
      await ended.promise;
      await this.lastStep;
    };
    this.host().runCommit(commit).catch(begun.reject);
    return begun.promise;
  }

  private async runStep(step: (host: ThreadHost) => Promise<void>): Promise<void> {
    if (this.release === null) {
      const problem = `commit(): the host process canceled the commit after ${STALL_MS_MAX} ms without progress`;
      const advice = 'Check `cluster.ring()`, and commit a new plan.';
      throw new RingletError('RINGLET_TIMEOUT', problem, { advice });
    }
    this.restartStallTimer();
    const done = this.lastStep.then(() => step(this.host()));
    this.lastStep = done.catch(() => {});
    await done;
    this.sendView();
  }

  private restartStallTimer(): void {
    if (this.stallTimer !== null) clearTimeout(this.stallTimer);
    this.stallTimer = setTimeout(() => this.end(), STALL_MS_MAX).unref();
  }

  /** Gives up the client's place, if it has one. */
  end(): void {
    if (this.stallTimer !== null) clearTimeout(this.stallTimer);
    this.release?.();
    this.release = null;
  }
}
