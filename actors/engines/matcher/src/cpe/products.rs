//! Maps distribution packages to NVD products.
//!
//! The table comes from the CPE dictionary (<https://nvd.nist.gov/products/cpe>) and covers
//! packages listed under a different vendor or name. Other packages are looked up under their own
//! name.

/// Package names and their products, sorted by name.
const PRODUCTS: &[(&str, &[&str])] = &[
    ("apache2", &["apache:http_server"]),
    ("apr", &["apache:portable_runtime"]),
    ("bash", &["gnu:bash"]),
    ("bind", &["isc:bind"]),
    ("bind9", &["isc:bind"]),
    ("binutils", &["gnu:binutils"]),
    ("bzip2", &["bzip:bzip2"]),
    ("c-ares", &["c-ares:c-ares", "c-ares_project:c-ares"]),
    ("cairo", &["cairographics:cairo"]),
    ("containerd.io", &["linuxfoundation:containerd"]),
    ("coreutils", &["gnu:coreutils"]),
    ("couchdb", &["apache:couchdb"]),
    ("cpio", &["gnu:cpio"]),
    ("cups", &["apple:cups", "openprinting:cups"]),
    ("curl", &["haxx:curl", "haxx:libcurl"]),
    ("cyrus-sasl", &["cyrusimap:cyrus-sasl"]),
    ("dbus", &["freedesktop:dbus"]),
    ("dhcp", &["isc:dhcp"]),
    ("dnsmasq", &["thekelleys:dnsmasq", "dnsmasq:dnsmasq"]),
    ("docker-ce", &["docker:docker", "mobyproject:moby"]),
    ("e2fsprogs", &["e2fsprogs_project:e2fsprogs"]),
    ("elasticsearch", &["elastic:elasticsearch"]),
    ("expat", &["libexpat_project:libexpat"]),
    ("file", &["file_project:file"]),
    ("fontconfig", &["fontconfig_project:fontconfig"]),
    ("fribidi", &["gnu:fribidi"]),
    ("gcc", &["gnu:gcc"]),
    ("gdk-pixbuf", &["gnome:gdk-pixbuf"]),
    ("ghostscript", &["artifex:ghostscript"]),
    ("git", &["git-scm:git", "git:git"]),
    ("glib", &["gnome:glib"]),
    ("glib2.0", &["gnome:glib"]),
    ("glibc", &["gnu:glibc"]),
    ("gmp", &["gmplib:gmp"]),
    ("gnupg", &["gnupg:gnupg"]),
    ("gnupg2", &["gnupg:gnupg"]),
    ("gnutls", &["gnu:gnutls"]),
    ("gnutls28", &["gnu:gnutls"]),
    ("go", &["golang:go"]),
    ("golang", &["golang:go"]),
    ("grep", &["gnu:grep"]),
    ("grub2", &["gnu:grub2"]),
    ("gzip", &["gnu:gzip"]),
    ("harfbuzz", &["harfbuzz_project:harfbuzz"]),
    ("httpd", &["apache:http_server"]),
    ("icu", &["icu-project:international_components_for_unicode"]),
    ("jansson", &["jansson_project:jansson"]),
    ("jq", &["jqlang:jq", "jq_project:jq"]),
    ("kibana", &["elastic:kibana"]),
    ("krb5", &["mit:kerberos_5"]),
    ("less", &["greenwoodsoftware:less", "gnu:less"]),
    ("libcap", &["libcap_project:libcap"]),
    ("libgcrypt", &["gnupg:libgcrypt"]),
    ("libidn2", &["gnu:libidn2"]),
    ("libjpeg-turbo", &["libjpeg-turbo:libjpeg-turbo"]),
    ("libksba", &["gnupg:libksba"]),
    ("libtasn1", &["gnu:libtasn1"]),
    ("libwebp", &["webmproject:libwebp"]),
    ("libx11", &["x.org:libx11"]),
    ("libxml2", &["xmlsoft:libxml2"]),
    ("libxslt", &["xmlsoft:libxslt"]),
    ("libyaml", &["pyyaml:libyaml"]),
    ("linux", &["linux:linux_kernel"]),
    ("lz4", &["lz4_project:lz4"]),
    ("mariadb", &["mariadb:mariadb"]),
    ("mongodb-org", &["mongodb:mongodb"]),
    ("musl", &["musl-libc:musl"]),
    ("mysql", &["oracle:mysql"]),
    ("mysql-community", &["oracle:mysql", "oracle:mysql_server"]),
    ("ncurses", &["gnu:ncurses"]),
    ("net-snmp", &["net-snmp:net-snmp"]),
    ("nettle", &["nettle_project:nettle"]),
    ("nginx", &["f5:nginx", "nginx:nginx"]),
    ("nodejs", &["nodejs:node.js"]),
    ("openjdk", &["oracle:openjdk"]),
    ("openjpeg", &["uclouvain:openjpeg"]),
    ("openssh", &["openbsd:openssh"]),
    ("pango", &["gnome:pango"]),
    ("patch", &["gnu:patch"]),
    ("pcre2", &["pcre:pcre2"]),
    ("php", &["php:php"]),
    ("poppler", &["freedesktop:poppler"]),
    ("postgresql", &["postgresql:postgresql"]),
    ("python", &["python:python"]),
    ("redis", &["redis:redis"]),
    ("rsync", &["samba:rsync"]),
    ("ruby", &["ruby-lang:ruby"]),
    ("rust", &["rust-lang:rust"]),
    ("sqlite", &["sqlite:sqlite"]),
    ("sqlite3", &["sqlite:sqlite"]),
    ("sudo", &["sudo_project:sudo"]),
    ("systemd", &["systemd_project:systemd"]),
    ("tar", &["gnu:tar"]),
    ("tiff", &["libtiff:libtiff"]),
    ("tmux", &["tmux_project:tmux"]),
    ("unbound", &["nlnetlabs:unbound"]),
    ("unzip", &["info-zip:unzip"]),
    ("util-linux", &["kernel:util-linux"]),
    ("wget", &["gnu:wget"]),
    ("wpa_supplicant", &["w1.fi:wpa_supplicant"]),
    ("xz", &["tukaani:xz"]),
    ("xz-utils", &["tukaani:xz"]),
    ("zip", &["info-zip:zip"]),
    ("zstd", &["facebook:zstandard"]),
];

/// Returns the products of a source package, or guesses from its name if it is not in the table.
pub(super) fn of(package: &str) -> Vec<String> {
    let name = package.to_lowercase();
    let known = |name: &str| {
        let row = PRODUCTS.binary_search_by_key(&name, |(known, _)| known).ok()?;
        Some(PRODUCTS[row].1.iter().map(|product| (*product).to_owned()).collect())
    };
    known(&name)
        .or_else(|| known(without_release(&name)))
        // Remi's software collections: `php83-php`.
        .or_else(|| {
            known(without_release(name.strip_suffix("-php")?)).filter(|_| name.starts_with("php"))
        })
        .unwrap_or_else(|| vec![format!("{name}:{name}"), format!("{name}_project:{name}")])
}

/// Strips the release suffix from names such as `python3.11`, `openjdk-17` and `openssl@3`.
fn without_release(name: &str) -> &str {
    name.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.').trim_end_matches(['-', '@'])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packages_and_their_products() {
        assert!(PRODUCTS.is_sorted_by(|(a, _), (b, _)| a < b));
        assert_eq!(of("curl"), ["haxx:curl", "haxx:libcurl"]);
        assert_eq!(of("Python3.11"), ["python:python"]);
        assert_eq!(of("openjdk-17"), ["oracle:openjdk"]);
        assert_eq!(of("zlib"), ["zlib:zlib", "zlib_project:zlib"]);
    }
}
