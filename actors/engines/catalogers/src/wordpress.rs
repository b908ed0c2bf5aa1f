//! WordPress plugins, from the header comment of their main file.
//!
//! Format: WordPress, Plugin Handbook, "Header Requirements": `Name: value` lines in a comment
//! within the first 8 KiB of a file directly in the plugin's directory. The directory name is the
//! plugin's name in the catalog and in advisories.

use crate::{CatalogResult, Cataloger, CatalogerInput, Reads, Want, blank, cpe, text};
use kedge_artifact::package::{Package, PackageDetails, PackageKind};

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "wordpress-plugin",
    about: "WordPress plugins: wp-content/plugins/*/*.php",
    reads: Reads::Installed,
    version: 1,
    endings: &[".php"],
    wants,
    catalog,
};

/// WordPress itself reads only this much.
const HEADER_BYTES: u64 = 8 << 10;

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    let wanted = path.ends_with(".php") && plugin(path).is_some();
    if wanted { Want::Head { bytes: HEADER_BYTES } } else { Want::No }
}

/// Returns the name of the plugin directory that directly contains the file.
fn plugin(path: &str) -> Option<&str> {
    let (directory, _) = path.rsplit_once('/')?;
    let (above, plugin) = directory.rsplit_once('/')?;
    (above == "wp-content/plugins" || above.ends_with("/wp-content/plugins")).then_some(plugin)
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let content = String::from_utf8_lossy(file.bytes);
    CatalogResult {
        packages: package(&content, file.path).into_iter().collect(),
        ..CatalogResult::default()
    }
}

/// Returns `None` for a plugin's other files, which have no header.
fn package(content: &str, path: &str) -> Option<Package> {
    header(content, "Plugin Name")?;
    let version = header(content, "Version").unwrap_or_default();
    let name = plugin(path)?.to_ascii_lowercase();
    let mut package = blank::installed_with_purl(PackageKind::Wordpress, &name, version, &[])?;
    text::push_license(&mut package.licenses, header(content, "License").unwrap_or(""));
    package.origin = header(content, "Author").map(text::cut);
    Some(package)
}

/// Returns WordPress or the plugin that a Composer package of the type `kind` installs. Their advisories do
/// not use Composer's names.
pub(crate) fn of_composer(composer: &Package, kind: &str) -> Option<Package> {
    let (vendor, name) = composer.name.split_once('/')?;
    let version = composer.version.trim_start_matches('v');

    // A branch has no version. It is a site's own code, unless it comes from the public directory.
    let is_release = version.starts_with(|c: char| c.is_ascii_digit());
    let version = if is_release { version } else { "" };

    let package = match kind {
        "wordpress-core" => {
            let name = cpe::name('a', "wordpress", "wordpress", version, "");
            let details =
                PackageDetails::Program { evidence: "composer-type".to_owned(), cpes: vec![name] };
            let core = blank::installed_with_purl(PackageKind::Binary, "wordpress", version, &[])?;
            Package { details, ..core }
        }
        "wordpress-plugin" | "wordpress-muplugin"
            if is_release || vendor == "wpackagist-plugin" =>
        {
            blank::installed_with_purl(PackageKind::Wordpress, name, version, &[])?
        }
        _ => return None,
    };

    Some(Package {
        development: composer.development,
        licenses: composer.licenses.clone(),
        ..package
    })
}

/// Returns the value of a header line, ignoring leading whitespace and comment characters.
fn header<'a>(content: &'a str, name: &str) -> Option<&'a str> {
    content.lines().find_map(|line| {
        let (before, value) = line.split_once(':')?;
        let key = before.trim_start_matches([' ', '\t', '/', '*', '#', '@']);
        let key = key.strip_prefix("<?php").unwrap_or(key).trim_start_matches([' ', '/', '*']);
        let value = value.split("*/").next().unwrap_or("").trim();
        (key.trim_end().eq_ignore_ascii_case(name) && !value.is_empty()).then_some(value)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(path: &str, text: &str) -> Vec<Package> {
        assert_ne!(wants(path, 0o644, text.len() as u64), Want::No, "{path}");
        catalog(CatalogerInput { path, bytes: text.as_bytes() }).packages
    }

    #[test]
    fn plugins_by_their_header() {
        let path = "var/www/html/wp-content/plugins/Contact-Form/contact.php";
        let package = &read(path, include_str!("../testdata/wordpress/contact.php"))[0];
        assert_eq!(package.purl, "pkg:wordpress-plugin/contact-form@5.9.3");
        assert_eq!(package.licenses, ["GPLv2 or later"]);
        assert_eq!(package.origin.as_deref(), Some("Somebody"));
        let short = "<?php /* Plugin Name: X */\n// Version: 1.0 */\n";
        assert_eq!(read("wp-content/plugins/x/x.php", short)[0].version, "1.0");
    }

    #[test]
    fn other_files() {
        let path = "wp-content/plugins/x/other.php";
        for text in ["", "<?php echo 1;", "Version: 1", "\0:"] {
            assert!(read(path, text).is_empty(), "{text:?}");
        }
        assert_eq!(read(path, "Plugin Name: x\nVersion:\n")[0].version, "");
        for path in ["wp-content/plugins/x.php", "wp-content/plugins/x/y/z.php", "a/b/c.php"] {
            assert_eq!(wants(path, 0, 1), Want::No, "{path}");
        }
    }
}
