/** The host of a shared cluster, as another process has it: what it can do is passed on, the rest is refused by name. */
import path from 'node:path';
import type { ActorAddress } from '../../lib/base/address.ts';
import { readOptions } from '../../lib/base/check.ts';
import { RingletError } from '../../lib/errors.ts';
import type { HostEvent } from '../../lib/runtime/host.ts';
import { CORRUPT } from '../../lib/store/contract.ts';
import { checkName } from '../folder/directory-names.ts';
import type { HostHandle } from '../host/open-host.ts';
import type { BackupProgress } from '../link/thread-messages.ts';
import { randomNumber } from '../system/random.ts';
import type { PassedMethod } from './host-messages.ts';
import type { ProcessClient } from './process-client.ts';

/** A copy takes as long as it takes. Its end, or that of the other process, is heard of. */
const BACKUP_MS_MAX = 7 * 86_400_000;

export class RemoteHost implements HostHandle {
  private readonly client: ProcessClient;
  /** A cluster makes one backup at a time. */
  private onBackupProgress: (progress: BackupProgress) => void = () => {};
  private readonly listeners = new Set<() => void>();
  isClosed = false;

  constructor(client: ProcessClient, onEvent: (event: HostEvent) => void, onLeaving: () => void) {
    this.client = client;
    client.onNews = (news) => {
      if (news.type === 'event') onEvent(news.event);
      else if (news.type === 'leaving') onLeaving();
      else if (news.type === 'backup') this.onBackupProgress(news.progress);
      else for (const listener of [...this.listeners]) listener();
    };
  }

  private get view() {
    return this.client.view;
  }

  get nodes() {
    return this.view.nodes;
  }

  get founders() {
    return this.view.founders;
  }

  get membership() {
    return this.view.membership;
  }

  get isRingAtRest() {
    return this.view.isRingAtRest;
  }

  get areTransfersPaused() {
    return this.view.areTransfersPaused;
  }

  isUp(address: ActorAddress): boolean {
    return this.view.up.includes(address);
  }

  onRingNews(listener: () => void): () => void {
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  }

  readonly killNode = this.pass('killNode');
  readonly restartNode = this.pass('restartNode');
  readonly wipeNode = this.pass('wipeNode');
  readonly pauseNode = this.pass('pauseNode');
  readonly resumeNode = this.pass('resumeNode');
  readonly skewClock = this.pass('skewClock');
  readonly applyNetwork = this.pass('applyNetwork');
  readonly networkCounters = this.pass('networkCounters');
  readonly stats = this.pass('stats');
  readonly diskReport = this.pass('diskReport');
  readonly listRecords = this.pass('listRecords');
  readonly ringReports = this.pass('ringReports');
  readonly pauseTransfers = this.pass('pauseTransfers');
  readonly controlTransfer = this.pass('controlTransfer');

  private pass<Method extends PassedMethod>(method: Method): HostHandle[Method] {
    const call = (...parameters: readonly unknown[]) =>
      this.client.call('call', { method, parameters });
    return call as HostHandle[Method];
  }

  readonly readRecord: HostHandle['readRecord'] = async (address, partition, key) => {
    const { record, isDamaged } = await this.client.call('readRecord', { address, partition, key });
    return isDamaged ? CORRUPT : record;
  };

  readonly backUp: HostHandle['backUp'] = async (name, options) => {
    const given = readOptions('backup option', options, { signal: true, onProgress: true });
    checkName(name);
    const aborter = new AbortController();
    const signal = AbortSignal.any([aborter.signal, ...(given.signal ? [given.signal] : [])]);
    const thrown: unknown[] = [];
    this.onBackupProgress = (progress) => {
      try {
        given.onProgress?.(progress);
      } catch (error) {
        thrown.push(error);
        aborter.abort();
      }
    };
    try {
      // The other process may be in another folder.
      const wait = { signal, timeoutMs: BACKUP_MS_MAX };
      return await this.client.call('backUp', path.resolve(name), wait);
    } catch (error) {
      throw thrown.length > 0 ? thrown[0] : error;
    } finally {
      this.onBackupProgress = () => {};
    }
  };

  createChangeId(): number {
    return 1 + randomNumber();
  }

  freeAddresses(): never {
    throw refusedHere('plan: the ring is changed');
  }

  async addNode(): Promise<never> {
    throw refusedHere('plan: the ring is changed');
  }

  async discardNode(): Promise<never> {
    throw refusedHere('plan: the ring is changed');
  }

  learnRing(): void {
    // The host hears of it from the nodes.
  }

  async observeNetwork(): Promise<never> {
    throw refusedHere('observe: messages are seen');
  }

  async openClientPort(): Promise<never> {
    throw refusedHere('client: ports for other threads are opened');
  }

  async close(): Promise<void> {
    this.isClosed = true;
    for (const listener of [...this.listeners]) listener();
    this.client.close();
  }
}

function refusedHere(what: string): RingletError {
  return new RingletError('RINGLET_ELSEWHERE', `${what} in the process that runs the nodes`);
}
