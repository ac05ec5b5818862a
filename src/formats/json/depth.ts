/**
 * How many arrays and objects may lie inside each other. Programs in other languages give up on JSON that is nested a thousand levels deep,
 * and with it on the whole response. The limit also ends a walk through a JavaScript value that contains itself.
 */
export const depthMax = 100;
