/**
 * Relays and validates the messages between a client process's socket and the host's threads.
 */
import type { MessagePort } from 'node:worker_threads';
import type { ActorAddress } from '../../lib/core/base/address.ts';
import { bytesOfFrame } from '../../lib/core/protocol/frame.ts';
import type { CallMessage } from '../transport/call-port.ts';
import type { MessageLink } from '../transport/message-link.ts';
import { type ClientNotice, withPorts } from '../transport/thread-messages.ts';
import { CallValidator, checkClientFrame } from './call-validator.ts';
import { FIRST_LINK_CHANNEL } from './host-messages.ts';
import type { Wire } from './wire.ts';

/**
 * The link through which the host talks to a client in another process. Each message port to a
 * thread is relayed over its own channel of the client's socket.
 *
 * Invariant: a thread receives only that client's requests from the other process.
 */
export class Relay implements MessageLink {
  private readonly wire: Wire;
  private readonly link: MessageLink;
  private lastChannel = FIRST_LINK_CHANNEL - 1;
  /** The client's address and validator, which are set by the `open` notice. */
  private address!: ActorAddress;
  private validator!: CallValidator;

  constructor(wire: Wire, link: MessageLink) {
    this.wire = wire;
    this.link = link;
  }

  postMessage(message: ClientNotice<MessagePort>): void {
    if (message.type === 'open') {
      this.address = message.address;
      this.validator = new CallValidator(message.ring.partitionCount);
    } else if ('id' in message) this.validator.onSent(message);
    this.link.postMessage(withoutMemory(withPorts(message, (port) => this.relay(port))));
  }

  private relay(port: MessagePort): number {
    const channel = ++this.lastChannel;
    const link = this.wire.open(channel, 'bytes');
    port.on('message', (frame: Uint8Array | string) => link.postMessage(bytesOfFrame(frame)));
    link.on('message', (frame: Uint8Array) => {
      checkClientFrame(frame, this.address);
      port.postMessage(frame, [frame.buffer as ArrayBuffer]);
    });
    port.once('close', () => link.close());
    link.once('close', () => port.close());
    port.unref();
    return channel;
  }

  on(event: 'message', listener: (message: CallMessage) => void): void {
    this.link.on(event, (message: CallMessage) => {
      this.validator.check(message);
      listener(message);
    });
  }

  once(event: 'close', listener: () => void): void {
    this.link.once(event, listener);
  }

  close(): void {
    this.wire.close();
  }

  unref(): void {
    this.wire.unref();
  }
}

/**
 * Removes the references to shared memory from a notice, because another process cannot access that
 * memory.
 */
function withoutMemory(notice: ClientNotice<number>): ClientNotice<number> {
  if (notice.type === 'open') return { ...notice, memory: null, unfinishedKeys: null };
  return notice.type === 'node' ? { ...notice, copies: null } : notice;
}
