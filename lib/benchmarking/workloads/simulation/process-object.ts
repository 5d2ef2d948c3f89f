/**
 * Gives each instance its own view of `process`: its listeners, its signals and its exit.
 *
 * Invariant: no code in a simulation sends a signal to a real process.
 */
import { EventEmitter } from 'node:events';
import { constants } from 'node:os';
import { Replacements } from '../../../simulator/real-host/node-api/replacements.ts';
import { misuseError, ProcessExit, simulation } from '../current-simulation.ts';
import { InstanceProcess } from './instance-process.ts';

const LISTENER_METHODS = [
  ...['on', 'once', 'addListener', 'prependListener', 'prependOnceListener', 'off'],
  ...['removeListener', 'removeAllListeners', 'listeners', 'rawListeners', 'listenerCount'],
];

/** Without a handler, these signals do not end a process of Node.js. */
const IGNORED_SIGNALS = ['SIGCHLD', 'SIGCONT', 'SIGPIPE', 'SIGURG', 'SIGUSR1', 'SIGWINCH'];

let isReplaced = false;

/** The replacement lasts for the rest of the thread, and applies whenever a simulation runs. */
export function replaceProcessObject(): void {
  if (isReplaced) return;
  isReplaced = true;
  const ofInstance = new Replacements(() => InstanceProcess.running() !== undefined);
  for (const name of LISTENER_METHODS) {
    ofInstance.functions(process, {
      [name](_, args) {
        const { events } = InstanceProcess.running()!;
        const result: unknown = Reflect.get(EventEmitter.prototype, name).apply(events, args);
        return result === events ? process : result;
      },
    });
  }
  ofInstance.functions(process, {
    emit(real, [event, ...args]) {
      const { events } = InstanceProcess.running()!;
      const isHandled =
        events.emit(event, ...args) ||
        (event === 'unhandledRejection' && events.emit('uncaughtException', args[0], event));
      return isHandled || (!(event in constants.signals) && real(event, ...args));
    },
    exit(_, [code = 0]) {
      const running = InstanceProcess.running()!;
      const listeners = running.events.listeners('exit');
      running.events.removeAllListeners('exit');
      for (const listener of listeners) listener.call(process, code);
      throw end(running, 'called process.exit()');
    },
  });
  new Replacements(() => simulation?.isOutside === false).functions(process, {
    kill: (_, [pid, signal = 'SIGTERM']) => sendSignal(Number(pid), signal),
  });
  ofInstance.publish();
}

function end(instance: InstanceProcess, reason: string): ProcessExit {
  instance.onExit(reason);
  return new ProcessExit(`Instance ${instance.name} ${reason}`);
}

function sendSignal(pid: number, given: string | number): true {
  const running = InstanceProcess.running();
  const [signal] = Object.entries(constants.signals).find((one) => one.includes(given)) ?? [];
  if (signal === undefined && given !== 0) {
    const error = new TypeError(`Unknown signal: ${given}`);
    throw Object.assign(error, { code: 'ERR_UNKNOWN_SIGNAL' });
  }
  // As in a container, an instance sees no other process.
  if (pid !== process.pid) {
    const errno = -constants.errno.ESRCH;
    throw Object.assign(new Error('kill ESRCH'), { code: 'ESRCH', errno, syscall: 'kill' });
  }
  if (signal === undefined) return true;
  if (running === undefined)
    throw misuseError(`Only an instance can send ${signal} to its own process. Use \`start\`.`);
  if (signal === 'SIGSTOP') running.pause();
  else if (signal !== 'SIGKILL' && running.events.listenerCount(signal) > 0)
    setImmediate(() => running.events.emit(signal, signal, Reflect.get(constants.signals, signal)));
  else if (!IGNORED_SIGNALS.includes(signal)) throw end(running, `was ended by ${signal}`);
  return true;
}
