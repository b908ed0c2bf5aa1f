//! What is bounded, and why.

use std::time::Duration;

/// Bytes of an answer of the REST interface that a page reads: a list of all files of a very large
/// image has about 40 MiB.
pub const ANSWER_BYTES_MAX: usize = 64 << 20;

/// Pages that are made at a time: each may ask the interface for several things at once.
pub const PAGES_AT_ONCE: usize = 64;

/// How long a page may take, with the form that was sent: a synchronisation of feeds is waited for.
pub const PAGE_TIMEOUT: Duration = Duration::from_mins(15);

/// Bytes of the form that a SAML provider sends: as much as is read of its answer, in the encoding of
/// forms.
pub const SAML_FORM_BYTES_MAX: usize = 512 << 10;
/// Bytes of the form to sign in, which anybody may send.
pub const SIGN_IN_BYTES_MAX: usize = 16 << 10;

/// How long that may take to arrive and to be answered.
pub const SIGN_IN_TIMEOUT: Duration = Duration::from_secs(30);

/// Bytes of a form: the largest thing that is pasted is a policy, and the interface takes those up to
/// 4 MiB; in a form, a byte may need three.
pub const FORM_BYTES_MAX: usize = 12 << 20;

/// Rows on a page of a table: more are slow to read for people and for browsers.
pub const ROWS_MAX: usize = 100;

/// Packages in a tree of dependencies: nearly all of a distribution need its C library.
pub const TREE_PACKAGES_MAX: usize = 200;

/// Levels of it: more do not fit on a phone. Each package has a tree of its own, which goes on.
pub const TREE_DEPTH_MAX: usize = 10;

/// Bytes of a document or an answer that a page shows as text: nobody reads more in a browser.
pub const SHOWN_BYTES_MAX: usize = 256 << 10;

/// Answers smaller than this are not worth compressing.
pub const COMPRESSED_BYTES_MIN: usize = 1024;

/// Sign-ins that are processed at a time, apart from pages: each may wait for a password check.
pub const SIGN_INS_AT_ONCE: usize = 64;

/// Sign-in forms that are still arriving. A further one replaces the oldest.
pub const PENDING_SIGN_INS_MAX: usize = 128;

/// Forms of signed-in users that are still arriving. Each counts as a page, so they get half of those.
pub const PENDING_FORMS_MAX: usize = PAGES_AT_ONCE / 2;
