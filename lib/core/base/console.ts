/** The name of a method that Node.js's `console.log` calls to print an object. */
export const inspect: unique symbol = Symbol.for('nodejs.util.inspect.custom');
