/** The message channels between threads, which are virtual while a virtual host is set. */
import { MessageChannel, MessagePort, receiveMessageOnPort } from 'node:worker_threads';
import { virtualHost } from './virtual-host.ts';

export function createChannel(): MessageChannel {
  return virtualHost?.createChannel() ?? new MessageChannel();
}

export function isPort(value: unknown): value is MessagePort {
  return value instanceof MessagePort || virtualHost?.isPort(value) === true;
}

/** Yields the messages that have arrived at a port, without waiting for the event loop. */
export function* takeMessages(port: MessagePort): Generator<unknown, void, void> {
  const take = virtualHost?.takeMessage ?? receiveMessageOnPort;
  for (let next = take(port); next; next = take(port)) yield next.message;
}
