//! Limits on the work and the size of a plan.

/// Base images that are compared. Each costs one complete match of the image.
pub const BASE_CANDIDATES_MAX: usize = 8;

/// Rounds of the version search. A round moves to the highest fix of the current findings, so real
/// packages need about one round for each release series that they pass.
pub const ROUNDS_MAX: usize = 24;

/// Policy evaluations for finding the steps that a rule requires without naming a finding. Beyond
/// this limit the required steps still pass, but may not be the smallest set.
pub const EVALUATIONS_MAX: usize = 48;

/// Direct dependencies that are named for one step.
pub const VIA_MAX: usize = 5;

/// Projects or environments that one sentence names. A step's `packages` have all locations.
pub const PLACES_MAX: usize = 20;

/// OS packages that a note names as required.
pub const REQUIRED_NAMES_MAX: usize = 20;

/// Messages that are kept for one policy rule.
pub const MESSAGES_MAX: usize = 5;
