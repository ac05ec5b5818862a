/**
 * The limit on the nesting depth of arrays and objects. JSON parsers in other languages fail at about a thousand
 * levels, and their client then loses the whole response. The limit also ends a walk through a JavaScript value that
 * contains itself.
 */
export const depthMax = 100;
